// The presences that a client knows, and which of those users are friends. It sends nothing and calls nobody.
import { isNewer, toPresence, type Presence } from './presence.js';
import type { WirePresence } from './protocol.js';

export class PresenceStore {
  /** Whether the server has sent all friends on this connection. */
  isComplete = false;
  isListOutdated = true;

  /** The presences as the server sent them. */
  readonly #presences = new Map<string, Presence>();
  /** Stale copies, shown instead of the presences that the server has not confirmed since the connection was lost. */
  readonly #staleCopies = new Map<string, Presence>();
  readonly #friends = new Set<string>();
  /** The sorted ids of the friends. */
  #order: string[] | undefined;
  #list: readonly Presence[] = [];
  /** The list before the connection was lost. It is used again if nothing has changed. */
  #listBeforeLoss = this.#list;

  get friends(): ReadonlySet<string> {
    return this.#friends;
  }

  has(user: string): boolean {
    return this.#presences.has(user);
  }

  get(user: string): Presence | undefined {
    return this.#staleCopies.get(user) ?? this.#presences.get(user);
  }

  all(): Presence[] {
    return [...this.#presences.keys()].flatMap((user) => this.get(user) ?? []);
  }

  /** The friends, sorted by id. Returns the same array until one of them changes. */
  list(): readonly Presence[] {
    if (this.isListOutdated && this.isComplete) {
      this.isListOutdated = false;
      this.#order ??= [...this.#friends].sort();
      const list = this.#order.map((user) => this.get(user)).filter((presence) => !!presence);
      const before = this.#listBeforeLoss;
      this.#list = list.length === before.length && list.every((friend, i) => friend === before[i]) ? before : list;
    }
    return this.#list;
  }

  addFriend(user: string): void {
    if (this.#friends.has(user)) return;
    this.#friends.add(user);
    this.#order = undefined;
    this.isListOutdated ||= this.#presences.has(user);
  }

  removeFriend(user: string): void {
    this.#friends.delete(user);
    this.#order = undefined;
    this.isListOutdated = true;
  }

  /** Forgets the friends whose presence has not arrived. They are not in the list. */
  removeUnknownFriends(): void {
    for (const friend of this.#friends) if (!this.#presences.has(friend)) this.#friends.delete(friend);
  }

  delete(user: string): void {
    this.#presences.delete(user);
    this.#staleCopies.delete(user);
  }

  clear(): void {
    for (const known of [this.#presences, this.#staleCopies, this.#friends]) known.clear();
    this.#order = undefined;
    this.#list = this.#listBeforeLoss = [];
    this.isListOutdated = true;
    this.isComplete = false;
  }

  /** Whether to name a version. For a stale presence that is the previous one, and naming 0 would suppress a version 0. */
  hasVersion(user: string): boolean {
    const presence = this.#presences.get(user);
    return !!presence && (!presence.stale || presence.version > 1);
  }

  /** The known versions. The server sends only newer ones. */
  versions(users: string[]): Record<string, number> {
    return Object.fromEntries(
      users.map((user) => {
        const { version = 0, stale = false } = this.#presences.get(user) ?? {};
        // The server also has to send a stale presence again, which may be confirmed now at the same version.
        return [user, stale && version ? version - 1 : version];
      }),
    );
  }

  /** Shows all presences as stale, and returns the changes. The originals are kept, so that the next connection requests only what is newer. */
  markStale(): Presence[] {
    if (!this.#staleCopies.size) this.#listBeforeLoss = this.#list;
    const fresh = [...this.#presences.values()].filter(({ user }) => !this.get(user)?.stale);
    const copies = fresh.map((presence) => ({ ...presence, stale: true }));
    for (const copy of copies) this.#staleCopies.set(copy.user, copy);
    return copies;
  }

  /** Stores newer presences, and returns the changes. `confirmed` are users who are unchanged unless `presences` has them. */
  merge(presences: WirePresence[], confirmed: Iterable<string> = [], unconfirmed: string[] = []): Presence[] {
    const changed = new Set<string>();
    for (const user of unconfirmed) {
      const presence = this.#presences.get(user);
      if (!presence || presence.stale) continue;
      this.#presences.set(user, { ...presence, stale: true });
      changed.add(user);
    }
    for (const wire of presences) {
      if (!isNewer(this.#presences.get(wire.user), wire)) continue;
      this.#presences.set(wire.user, toPresence(wire));
      changed.add(wire.user);
    }
    for (const user of [...presences.map((wire) => wire.user), ...confirmed]) {
      if (this.#staleCopies.delete(user)) changed.add(user);
    }
    return [...changed].flatMap((user) => this.#presences.get(user) ?? []);
  }
}
