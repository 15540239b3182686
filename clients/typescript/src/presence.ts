import type { WirePresence, WireSetting } from './protocol.js';

const STATUSES = ['online', 'away', 'dnd', 'offline', 'invisible'];

/** `other` stands for a status that this version of the client does not know. */
export type Status = 'online' | 'away' | 'dnd' | 'offline' | 'other';
export type SettableStatus = 'online' | 'away' | 'dnd' | 'invisible';

/** The public state of a user. Times are Unix milliseconds. */
export interface Presence {
  readonly user: string;
  readonly status: Status;
  readonly text: string | null;
  readonly meta: Readonly<Record<string, unknown>>;
  /** When this status began. */
  readonly since: number | null;
  /** The last sign of life. It is `null` unless the user is offline, or if the user hides it. */
  readonly lastSeen: number | null;
  readonly devices: readonly string[];
  readonly version: number;
  /** Whether this state cannot be confirmed at the moment, by the server or for lack of a connection. The user is not necessarily offline. */
  readonly stale: boolean;
}

/** The status that the user has set. With `online`, friends see the user as away when idle. */
export interface MyStatus {
  readonly status: SettableStatus | 'other';
  readonly text: string | null;
  readonly meta: Readonly<Record<string, unknown>>;
  /** When the status is cleared, in Unix milliseconds. */
  readonly expiresAt: number | null;
}

const known = (status: string) => (STATUSES.includes(status) ? status : 'other');

export function toPresence({ last_seen, ...wire }: WirePresence): Presence {
  return { ...wire, status: known(wire.status) as Status, lastSeen: last_seen };
}

export function toMyStatus({ status, text, meta, expires_at }: WireSetting): MyStatus {
  return { status: known(status) as MyStatus['status'], text, meta, expiresAt: expires_at };
}

/** Whether a received presence has to replace the stored one. */
export function isNewer(held: Presence | undefined, { version, stale }: WirePresence): boolean {
  if (!held || version === held.version) return stale !== held?.stale;
  // Version 0 always replaces: the viewer may no longer see the user.
  return version === 0 || version > held.version;
}
