// The data of a test server. Each change is sent to the connections that subscribe to it.
import type { Profile } from '../profiles.js';
import type { WirePresence } from '../protocol.js';
import { Account } from './account.js';
import { isSame } from './changes.js';
import { Deadlines } from './deadlines.js';
import { Rooms } from './rooms.js';
import { copy, Rejection } from './validation.js';

export interface Subscriber {
  onPresence(user: string): void;
  onSetting(): void;
  onDnd(): void;
  onRoom(room: string): void;
  onGroup(group: string): void;
  onFriend(user: string): void;
}

export class Store {
  readonly subscribers = new Set<Subscriber>();
  readonly friends = new Set<string>();
  readonly profiles = new Map<string, Omit<Profile, 'user'>>();
  /** The members of the user's groups. */
  readonly groups = new Map<string, string[]>();
  readonly rooms = new Rooms((room) => this.subscribers.forEach((each) => each.onRoom(room)));
  readonly deadlines = new Deadlines(() => this.subscribers.size > 0);
  readonly account: Account;

  readonly #presences = new Map<string, WirePresence>();

  constructor(
    readonly user: string,
    graceMs: number,
  ) {
    this.account = new Account(this, graceMs);
  }

  presence(user: string): WirePresence {
    const empty = { status: 'offline', text: null, meta: {}, since: null, last_seen: null, devices: [] };
    return this.#presences.get(user) ?? { user, ...empty, version: 0, stale: false };
  }

  setPresence(user: string, changes: Partial<WirePresence>): void {
    const before = this.presence(user);
    const { status = before.status } = changes;
    const now = Date.now();
    const implied =
      status === 'offline'
        ? { last_seen: now, devices: [], text: null, meta: {} }
        : { last_seen: null, devices: before.devices.length ? before.devices : ['web'] };
    const transition = status !== before.status && { since: now, ...implied };
    const after = { ...before, ...transition, ...copy(changes), user, version: before.version };
    after.devices = [...new Set(after.devices)].sort();
    if (after.text === '') after.text = null;
    if (isSame(before, after)) return;
    if (!isSame(before, { ...after, stale: before.stale })) after.version++;
    this.#presences.set(user, after);
    for (const each of this.subscribers) each.onPresence(user);
  }

  /** The presences of all members. Throws unless the user is one. */
  group(id: string): WirePresence[] {
    const members = this.groups.get(id);
    if (!members) throw new Rejection('forbidden', `not a member of ${id}; call setGroup()`);
    return members.map((user) => this.presence(user));
  }
}
