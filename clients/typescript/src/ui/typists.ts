// The text of a typing indicator.
import { NOBODY } from '../typing.js';
import { toCount } from './input.js';
import type { Labels } from './labels.js';
import { displayName, nameList } from './names.js';
import type { StackRoom } from './stack.js';
import { loadedUser, type UserSource } from './users.js';

/** The typists to name, or `null` if there are too many. */
export const namedTypists = (users: readonly string[], max: unknown) => (users.length > toCount(max, 3) ? null : users);

/** A list such as "Ann and Ben". It is empty until all names are loaded, so that no ID flashes up. */
export function typistNames(source: UserSource, users: readonly string[] | null, locale: string): string {
  const names = users?.map((user) => {
    const loaded = loadedUser(source, user);
    return loaded && displayName(user, loaded.name);
  });
  return names?.length && names.every((name) => name !== undefined) ? nameList(names, locale) : '';
}

export function typingText(names: string, count: number, labels: Labels): string {
  if (names) return labels.typing(names, count);
  return count > 1 ? labels.severalTyping : labels.someoneTyping;
}

/** Nobody is shown typing while the room's members are outdated. */
export const confirmedTypists = (room: Partial<StackRoom> | undefined, typists: readonly string[]) =>
  room?.status === 'reconnecting' ? NOBODY : typists;
