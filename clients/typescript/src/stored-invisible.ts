// Stores a user's unconfirmed `invisible` for all tabs of the origin, until it is confirmed or replaced.
import { withStorage } from './storage.js';

const KEY = 'rollcall.invisible';

/** The stored form of a status write. Its time also tells it from an equal write of another tab. */
export const toEntry = (body: object) => JSON.stringify([Date.now(), body]);

/** Returns the write with what is left of its expiry, or nothing if that has passed or the entry is malformed. */
export function fromEntry(entry: string): object | undefined {
  return withStorage(() => {
    const [at, body] = JSON.parse(entry) as [number, { expires_in_s?: number }];
    if (!body.expires_in_s) return body;
    body.expires_in_s -= Math.floor((Date.now() - at) / 1_000);
    return body.expires_in_s > 0 ? body : undefined;
  });
}

/** `subject` identifies the user, if they are known. */
export function readInvisible(subject: string | undefined): string | null | undefined {
  return subject && withStorage(() => localStorage.getItem(KEY + subject));
}

/** Removes any entry if there is no new one. */
export function storeInvisible(subject: string | undefined, entry?: string): void {
  if (subject)
    withStorage(() => (entry ? localStorage.setItem(KEY + subject, entry) : localStorage.removeItem(KEY + subject)));
}

/** Leaves a newer entry of another tab alone. */
export function removeInvisible(subject: string | undefined, entry: string): void {
  if (readInvisible(subject) === entry) storeInvisible(subject);
}
