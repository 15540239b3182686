import type { WirePresence, WireSetting } from './protocol.js';

const STATUSES = ['online', 'away', 'dnd', 'offline', 'invisible'];

/** `other` represents a status that this client version does not recognize. */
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
  /** When an offline user was last seen. `null` if the user is not offline or hides it. */
  readonly lastSeen: number | null;
  readonly devices: readonly string[];
  readonly version: number;
  /** True if the server cannot confirm this state or the client is disconnected. It does not mean that the user is offline. */
  readonly stale: boolean;
}

/** The user's manual status. `online` means automatic: the user appears away when idle. */
export interface MyStatus {
  readonly status: SettableStatus | 'other';
  readonly text: string | null;
  readonly meta: Readonly<Record<string, unknown>>;
  /** When the status expires, in Unix milliseconds. */
  readonly expiresAt: number | null;
  /** Present if `text` and `meta` stay visible while the user is offline. */
  readonly showOffline?: boolean;
}

const known = (status: string) => (STATUSES.includes(status) ? status : 'other');

export function toPresence({ last_seen, ...wire }: WirePresence): Presence {
  return { ...wire, status: known(wire.status) as Status, lastSeen: last_seen };
}

export function toMyStatus({ status, text, meta, expires_at, show_offline }: WireSetting): MyStatus {
  return {
    status: known(status) as MyStatus['status'],
    text,
    meta,
    expiresAt: expires_at,
    ...(show_offline && { showOffline: true }),
  };
}

/** Whether a received presence has to replace the stored one. */
export function isNewer(cached: Presence | undefined, { version, stale }: WirePresence): boolean {
  if (!cached || version === cached.version) return stale !== cached?.stale;
  // Version 0 always replaces: the viewer has lost permission to see the user.
  return version === 0 || version > cached.version;
}
