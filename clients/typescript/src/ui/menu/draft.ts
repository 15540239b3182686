// What the user has entered in an open status menu, and the manual status that it stands for.
import type { StatusOptions } from '../../client.js';
import type { MyStatus } from '../../presence.js';
import { secondsUntil } from '../status-store.js';

/** A field that the user has not changed is missing, and follows the manual status. */
export interface Draft {
  text?: string;
  /** `never`, `today`, a number of minutes, or `kept` for the present expiry. */
  clearAfter?: string;
  showsPauses?: boolean;
}

export const clearAfterOf = ({ clearAfter = 'kept' }: Draft, mine: MyStatus) =>
  clearAfter === 'kept' && !mine.expiresAt ? 'never' : clearAfter;

/** The options with which the draft is saved as `status`. `now` is the server's time. */
export function toStatusOptions(draft: Draft, mine: MyStatus, status: string, now: number): StatusOptions {
  const clearAfter = clearAfterOf(draft, mine);
  // The expiry of an earlier status must not reveal a user who turns invisible.
  const dropsExpiry = clearAfter === 'kept' && status === 'invisible' && mine.status !== status;
  const expiresAt = dropsExpiry ? null : expiryOf(clearAfter, mine, now);
  // The server rejects control characters, such as a pasted tab.
  const text = draft.text?.replace(/\p{Cc}/gu, ' ').trim() ?? (dropsExpiry ? null : mine.text);
  // Temporary `meta` must not become permanent, because the user cannot see it here.
  const meta = mine.expiresAt && !expiresAt ? {} : mine.meta;
  const isDefault = status === 'online' && !text && !Object.keys(meta).length;
  return {
    text: text === '' ? null : text,
    meta,
    showOffline: mine.showOffline,
    ...(expiresAt && !isDefault && { expiresIn: secondsUntil(expiresAt, now) }),
  };
}

function expiryOf(clearAfter: string, mine: MyStatus, now: number): number | null {
  if (clearAfter === 'kept') return mine.expiresAt;
  if (clearAfter === 'today') return new Date(now).setHours(24, 0, 0, 0);
  return clearAfter === 'never' ? null : now + Number(clearAfter) * 60_000;
}
