// Decides whether a held status would override a choice that the client has not seen.
import { RollcallError } from './errors.js';
import type { MyStatus } from './presence.js';

const AUTOMATIC: MyStatus = { status: 'online', text: null, meta: {}, expiresAt: null };

/** What a user knew when they set a status. */
export interface Seen {
  /** The last manual status that the client had received. */
  readonly last: MyStatus;
  /** The client's own writes, which the server may have applied since. */
  readonly own: MyStatus[];
}

export const conflict = () =>
  new RollcallError('conflict', 'The status was changed elsewhere before this one could be saved. Set it again.');

/** Whether `current` is a choice from elsewhere, as opposed to what was seen, an own write, or the expiry of either. */
export function isUnseen(current: MyStatus, { last, own }: Seen, now: number): boolean {
  if (isResultOf(current, last) && current.expiresAt === last.expiresAt) return false;
  if (own.some((write) => isResultOf(current, write))) return false;
  return !(isResultOf(current, AUTOMATIC) && [last, ...own].some(({ expiresAt }) => expiresAt && expiresAt <= now));
}

/** Whether `write` only gives a user who is already invisible an expiry or another text. It replaces the write `held`. */
export function isEditWhileInvisible(write: MyStatus, { last, own }: Seen, held = last): boolean {
  const staysInvisible = [write, last, held, ...own].every(({ status }) => status === 'invisible');
  return staysInvisible && (!!write.expiresAt || (!!write.text && write.text !== last.text));
}

/** The server computes the time of the expiry, and may reorder the keys of `meta`. */
export function isResultOf(current: MyStatus, write: MyStatus): boolean {
  return fingerprint(current) === fingerprint(write);
}

function fingerprint({ status, text, meta, expiresAt, showOffline }: MyStatus): string {
  return JSON.stringify([status, text, meta, !expiresAt, !showOffline], (_, value: unknown) =>
    value && typeof value === 'object' && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
      : value,
  );
}
