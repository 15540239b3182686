// Which users an avatar stack shows.
import type { Id } from '../ids.js';
import type { Room } from '../room.js';
import type { UserDetails } from './directory.js';
import { toArray, toCount, toId } from './input.js';
import type { Labels } from './labels.js';
import { STACK, STALE_STACK } from './styles.js';

/** An ID, a presence, a member, or a user with a name and picture from the app. */
export type StackUser = Id | ({ readonly user: Id } & UserDetails);

/** The first `max` distinct users other than `omitted`, and the number of the remaining ones. */
export function toStack(
  users: unknown,
  max: unknown,
  omitted: string,
): { shown: [string, UserDetails][]; more: number } {
  const all = new Map<string, UserDetails>();
  for (const each of toArray(users)) {
    const { user = each, name, picture } = (each ?? {}) as UserDetails & { user?: unknown };
    const id = toId(user);
    if (id && id !== omitted && !all.has(id)) all.set(id, { name, picture });
  }
  const shown = [...all].slice(0, toCount(max, 5));
  return { shown, more: all.size - shown.length };
}

/** What a stack shows of a room. */
export type StackRoom = Pick<Room<unknown>, 'users' | 'status'>;

/** Differs whenever a stack must render again. Changes of the members' state, such as cursors, do not count. */
export const stackKey = ({ users, status }: StackRoom) =>
  [status === 'reconnecting', ...users.map(({ user }) => user)].join();

/** The attributes and style of the group around the avatars. `users` may be stale members or presences. */
export function stackFrame(room: Partial<StackRoom> | undefined, users: unknown, isEmpty: boolean, labels: Labels) {
  const isStale =
    room?.status === 'reconnecting' || toArray(users).some((each) => (each as { stale?: unknown } | null)?.stale);
  const label = isStale ? labels.stale(labels.people) : labels.people;
  return {
    attributes: { role: 'group', 'aria-label': label, title: isStale ? label : undefined },
    style: isStale && !isEmpty ? STALE_STACK : STACK,
  };
}

export const moreText = (more: number, locale: string) => more.toLocaleString(locale, { signDisplay: 'always' });
