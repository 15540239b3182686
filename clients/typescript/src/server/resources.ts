// The calls for presences, manual statuses, profiles, contacts, blocks, rooms and users.
import { follow, type FeedEvent, type FollowOptions } from './feed.js';
import { chunks, roomPath, splitChanges, toArray, userPath, type Changes, type Ids } from './ids.js';
import type * as wire from './schemas.js';
import type { Transport } from './transport.js';

/** The server's limit for one query. */
const QUERY_MAX_IDS = 500;

export interface StatusOptions {
  /** The status text, visible to watchers. */
  text?: string | null | undefined;
  /** Application data, visible to watchers. */
  meta?: Record<string, unknown> | undefined;
  /** Seconds until the status expires. Default: never. */
  expiresIn?: number | undefined;
}

export function statusBody(status: wire.ManualStatus, { text, meta, expiresIn }: StatusOptions): object {
  // JSON would turn NaN into null, which means never.
  if (expiresIn !== undefined && !Number.isFinite(expiresIn))
    throw new RangeError('expiresIn must be a number of seconds.');
  return { status, text, meta, expires_in_s: expiresIn && Math.ceil(expiresIn) };
}

/** A room with all its listed members. Act on a user's absence only if `stale` is `false`. */
export type Room = Omit<wire.MemberPage, 'next'>;

export class Presences {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** One user's presence. An unknown user is offline. */
  async get(user: string): Promise<wire.Presence> {
    return this.#transport.call('GET', `${userPath(user)}/presence`);
  }

  /** The presences of any number of users, in the same order. */
  async query(users: Ids): Promise<wire.Presence[]> {
    const all = [];
    for (const part of chunks(toArray(users, 'users'), QUERY_MAX_IDS)) {
      const { presences } = await this.#transport.call<wire.Presences>('POST', '/presence/query', {
        body: { users: part },
      });
      all.push(...presences);
    }
    return all;
  }

  /** All users with one of these statuses, in no particular order. Default: all users who are not offline. */
  async *list({
    status,
  }: { status?: readonly Exclude<wire.PresenceStatus, 'offline'>[] } = {}): AsyncGenerator<wire.Presence> {
    const query = { status: status && toArray(status, 'status').join() };
    for await (const page of this.#transport.pages<wire.PresencePage>('/users', query)) yield* page.presences;
  }

  /** Follows the change feed. It reconnects and resumes until the loop is left or the server rejects the token. */
  follow(options: FollowOptions = {}): AsyncGenerator<FeedEvent> {
    return follow(this.#transport, options);
  }
}

export class ManualStatuses {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** The user's manual status (`setting`) and the resulting presence. */
  async get(user: string): Promise<wire.Status> {
    return this.#transport.call('GET', `${userPath(user)}/status`);
  }

  /** Replaces the manual status. It does not bring the user online. */
  async set(user: string, status: wire.ManualStatus, options: StatusOptions = {}): Promise<wire.Status> {
    return this.#transport.call('PUT', `${userPath(user)}/status`, { body: statusBody(status, options) });
  }

  /** Returns to the automatic status. */
  async clear(user: string): Promise<wire.Status> {
    return this.#transport.call('DELETE', `${userPath(user)}/status`);
  }
}

export class Profiles {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** One user's profile. That of an unknown user is empty. */
  async get(user: string): Promise<wire.Profile> {
    return this.#transport.call('GET', `${userPath(user)}/profile`);
  }

  /** The profiles of any number of users, in the same order. */
  async query(users: Ids): Promise<wire.UserProfile[]> {
    const all = [];
    for (const part of chunks(toArray(users, 'users'), QUERY_MAX_IDS)) {
      const body = { users: part };
      all.push(...(await this.#transport.call<wire.Profiles>('POST', '/profiles/query', { body })).profiles);
    }
    return all;
  }

  /** Replaces the whole profile. */
  async set(user: string, { name, meta }: Partial<wire.Profile>): Promise<wire.Profile> {
    return this.#transport.call('PUT', `${userPath(user)}/profile`, { body: { name, meta } });
  }

  async delete(user: string): Promise<void> {
    await this.#transport.call('DELETE', `${userPath(user)}/profile`);
  }
}

/** A user's contacts or blocks. */
export class UserList {
  readonly #transport: Transport;
  readonly #name: 'contacts' | 'blocks';

  constructor(transport: Transport, name: 'contacts' | 'blocks') {
    this.#transport = transport;
    this.#name = name;
  }

  /** All entries, sorted by user ID. */
  async *list(user: string): AsyncGenerator<wire.Contact> {
    const pages = this.#transport.pages<wire.Contacts & wire.Blocks>(`${userPath(user)}/${this.#name}`);
    for await (const page of pages) yield* page[this.#name];
  }

  /** Adds and removes any number of users, and returns the list's new size. Up to 1,000 IDs are applied atomically. */
  async update(user: string, changes: Changes): Promise<number> {
    let total = 0;
    for (const body of splitChanges(changes)) {
      ({ total } = await this.#transport.call<wire.Total>('POST', `${userPath(user)}/${this.#name}`, { body }));
    }
    return total;
  }
}

export class Rooms {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** A room with all its listed members. It is `stale` if any page was. `invisible` includes invisible users. */
  async get(room: string, { invisible = false } = {}): Promise<Room> {
    const whole: Room = { room, total: 0, members: [], stale: false };
    const query = invisible ? { invisible: 'true' } : {};
    for await (const page of this.#transport.pages<wire.MemberPage>(roomPath(room), query)) {
      whole.members.push(...page.members);
      whole.total = page.total;
      whole.stale ||= page.stale;
    }
    return whole;
  }

  /** The sizes of any number of rooms, in the same order. */
  async query(rooms: Ids): Promise<wire.RoomTotal[]> {
    const all = [];
    for (const part of chunks(toArray(rooms, 'rooms'), QUERY_MAX_IDS)) {
      all.push(
        ...(await this.#transport.call<wire.RoomTotals>('POST', '/rooms/query', { body: { rooms: part } })).rooms,
      );
    }
    return all;
  }

  /** The rooms that are not empty. To confirm that a room is empty, use `get` or `query` and check `stale`. */
  async *list(): AsyncGenerator<wire.RoomTotal> {
    for await (const page of this.#transport.pages<wire.RoomPage>('/rooms')) yield* page.rooms;
  }

  /** Removes all of the user's connections from the room. The user can join again if their token allows it. */
  async removeUser(room: string, user: string): Promise<void> {
    await this.#transport.call('DELETE', roomPath(room) + userPath(user));
  }
}

export class Users {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Ends the user's sessions and deletes their data. */
  async delete(user: string): Promise<void> {
    await this.#transport.call('DELETE', userPath(user));
  }
}
