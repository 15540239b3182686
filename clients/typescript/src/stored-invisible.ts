// Stores a user's unconfirmed `invisible` for all tabs of the origin, until it is confirmed or replaced.
import { isPage } from './page.js';

const KEY = 'rollcall.invisible';

/** The stored form of a status write. Its time also tells it from an equal write of another tab. */
export const toEntry = (body: object) => JSON.stringify([Date.now(), body]);

/** Returns the write with what is left of its expiry, or nothing if that has passed. */
export function fromEntry(entry: string): object | undefined {
  try {
    const [at, body] = JSON.parse(entry) as [number, { expires_in_s?: number }];
    if (!body.expires_in_s) return body;
    body.expires_in_s -= Math.max(0, Math.floor((Date.now() - at) / 1_000));
    return body.expires_in_s > 0 ? body : undefined;
  } catch {
    return undefined;
  }
}

/** `subject` identifies the user, if they are known. */
export function readInvisible(subject: string | undefined): string | undefined {
  return withStorage(subject, (storage, key) => storage.getItem(key) ?? undefined);
}

/** Removes any entry if there is no new one. */
export function storeInvisible(subject: string | undefined, entry?: string): void {
  withStorage(subject, (storage, key) => (entry ? storage.setItem(key, entry) : storage.removeItem(key)));
}

/** Leaves a newer entry of another tab alone. */
export function removeInvisible(subject: string | undefined, entry: string): void {
  if (readInvisible(subject) === entry) storeInvisible(subject);
}

function withStorage<T>(subject: string | undefined, use: (storage: Storage, key: string) => T): T | undefined {
  try {
    // Node.js can have a local storage too, which all clients of the process would share.
    return subject && isPage() ? use(localStorage, KEY + subject) : undefined;
  } catch {
    // There is no storage, or the page may not use it.
    return undefined;
  }
}
