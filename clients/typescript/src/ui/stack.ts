// Which users an avatar stack shows.
import type { Id } from '../ids.js';
import type { UserDetails } from './directory.js';
import { toArray, toCount, toId } from './input.js';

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

export const moreText = (more: number, locale: string) => more.toLocaleString(locale, { signDisplay: 'always' });
