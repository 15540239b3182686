// The calls with which a test plays the other users, the backend and the network.
import { connect, type Options, type Rollcall } from '../client.js';
import type { FetchLike } from '../connection.js';
import { toDnd, type Dnd } from '../dnd.js';
import { toId, type Id } from '../ids.js';
import { toMyStatus, toPresence, type MyStatus, type Presence, type SettableStatus } from '../presence.js';
import type { Profile } from '../profiles.js';
import type { NetInfoLike } from '../react-native.js';
import type { Member } from '../room.js';
import { route } from './routes.js';
import { defer, Socket } from './socket.js';
import { Store } from './store.js';
import { copy } from './validation.js';

export interface TestServerOptions {
  /** The signed-in user. Default: `me`. */
  user?: Id;
  /** How long a session outlasts a lost connection. Default: 15 seconds, like `presence.grace_ms`. */
  graceMs?: number;
}

export type PresenceChanges = Partial<Omit<Presence, 'user' | 'version'>>;

export interface MemberOptions {
  state?: object;
  /** Default: `web`. */
  device?: string;
  /** Default: `true`. */
  listed?: boolean;
}

/** One tab or device in a room. */
export interface TestMember {
  readonly id: string;
  /** Replaces the member's state. */
  set(state: object): void;
  /** Starts, renews or stops typing. A client shows it for at most ten seconds. */
  setTyping(isTyping: boolean): void;
  leave(): void;
}

/** An in-memory server for the real client. All of its clients are the same user. */
export class TestServer {
  /** Pass these to `connect` or `RollcallProvider`. */
  readonly options: Options;

  readonly #store: Store;
  readonly #sockets: Socket[] = [];
  readonly #networkListeners = new Set<Parameters<NetInfoLike['addEventListener']>[0]>();
  #isReachable = true;

  constructor({ user = 'me', graceMs = 15_000 }: TestServerOptions = {}) {
    if (!(graceMs >= 0)) throw new RangeError('graceMs must be a number of milliseconds, such as 15000.');
    this.#store = new Store(toId(user), graceMs);
    const onSocket = (socket: Socket) => {
      this.#sockets.push(socket);
      defer(() => this.#accept());
    };
    this.options = {
      url: 'http://rollcall.invalid',
      getToken: createToken,
      idleAfter: 0,
      fetch: this.#fetch,
      WebSocket: class extends Socket {
        constructor(url: string) {
          super(url);
          onSocket(this);
        }
      },
      // A network change ends the client's random backoff.
      NetInfo: {
        addEventListener: (listener) => {
          this.#networkListeners.add(listener);
          return () => this.#networkListeners.delete(listener);
        },
      },
    };
  }

  /** Creates a client, and resolves once it is connected. Close it after the test. */
  connect(options?: Partial<Options>): Promise<Rollcall> {
    const client = connect({ ...this.options, ...options });
    return new Promise((resolve) => client.on('connection', (state) => state === 'connected' && resolve(client)));
  }

  /** Adds a contact, who is online unless `presence` says otherwise. */
  addFriend(id: Id, presence?: PresenceChanges): void {
    const user = toId(id);
    this.setPresence(user, { ...presence, status: presence?.status ?? 'online' });
    this.#store.friends.add(user);
    for (const each of this.#store.subscribers) each.onFriend(user);
  }

  removeFriend(id: Id): void {
    const user = toId(id);
    if (!this.#store.friends.delete(user)) return;
    for (const each of this.#store.subscribers) each.onFriend(user);
  }

  /** Changes any user's presence. A new `status` also sets `since`, `lastSeen` and `devices`, unless they are given. */
  setPresence(user: Id, { lastSeen, devices, ...changes }: PresenceChanges): void {
    this.#store.setPresence(toId(user), {
      ...changes,
      ...(devices && { devices: [...devices] }),
      ...(lastSeen !== undefined && { last_seen: lastSeen }),
    });
  }

  /** Replaces a profile. Clients cache profiles, so call this before the user is shown. */
  setProfile(user: Id, { name = null, meta = {} }: Partial<Omit<Profile, 'user'>>): void {
    this.#store.profiles.set(toId(user), copy({ name: name === '' ? null : name, meta }));
  }

  /** Adds a member to a room. Each call is another tab of that user. */
  addMember(roomId: Id, user: Id, { state = {}, device = 'web', listed = true }: MemberOptions = {}): TestMember {
    const room = toId(roomId);
    const { rooms } = this.#store;
    // Clients ignore a flag of unknown age, so a typist sends their next update.
    const onFirstJoin = () => {
      if ('typing' in typing) setTyping(true);
    };
    const tab = { user: toId(user), device, onFirstJoin };
    const id = rooms.join(room, tab, state, listed);
    let typing = {};
    let sequence = 0;
    const set = (next: object) => {
      state = next;
      rooms.setState(room, tab, { ...state, ...typing });
    };
    const setTyping = (isTyping: boolean) => {
      typing = isTyping ? { typing: true, typing_seq: ++sequence } : {};
      set(state);
    };
    return { id, set, setTyping, leave: () => rooms.leave(room, tab) };
  }

  /** Removes the clients from a room, and rejects later joins. */
  forbidRoom(id: Id): void {
    const room = toId(id);
    const { account, rooms, subscribers } = this.#store;
    rooms.forbidden.add(room);
    for (const session of account.sessions) rooms.leave(room, session);
    // Observers are not among the members.
    for (const each of subscribers) each.onRoom(room);
  }

  /** Replaces a group's members. Clients can follow it while the signed-in user is one of them. */
  setGroup(id: Id, memberIds: readonly Id[]): void {
    const group = toId(id);
    const members = memberIds.map(toId);
    const { groups, user, subscribers } = this.#store;
    if (members.includes(user)) groups.set(group, [...new Set(members)]);
    else groups.delete(group);
    for (const each of subscribers) each.onGroup(group);
  }

  /** Disconnects all clients. They are `reconnecting` until `restoreConnection()`, and keep their sessions for `graceMs`. */
  dropConnection(): void {
    this.#setReachable(false);
    // No client may see another one leave.
    this.#store.subscribers.clear();
    for (const socket of this.#sockets.splice(0)) socket.drop();
  }

  /** Lets the clients reconnect, without a backoff. */
  restoreConnection(): void {
    this.#setReachable(true);
    this.#accept();
  }

  /** Ends the user's sessions, as a backend does. Their clients close with `revoked`, at the latest when they reconnect. */
  endSessions(): void {
    this.#current().account.revokeAll();
  }

  /** Sets the manual status, as another device does. It also works while the connection is dropped. */
  setMyStatus(status: SettableStatus, { text }: { text?: string } = {}): void {
    this.#current().account.setStatus({ status, text });
  }

  /** The manual status that the app has set. */
  myStatus(): MyStatus {
    return toMyStatus(copy(this.#current().account.setting));
  }

  /** The snooze and the quiet hours that the app has set. Periods never start in a test server. */
  dnd(): Dnd {
    return toDnd(copy(this.#current().account.dnd.state));
  }

  /** A user's presence. That of the signed-in user reflects the app's status, activity and session `meta`. */
  presence(user: Id): Presence {
    return toPresence(copy(this.#current().presence(toId(user))));
  }

  /** A room's listed members, including the app's own. */
  members(room: Id): Member[] {
    const { members } = copy(this.#current().rooms.list(toId(room)));
    return members.map(({ member, state, ...rest }) => ({ id: member, state: { ...state }, ...rest }));
  }

  /** The store, without what has expired. */
  #current(): Store {
    this.#store.deadlines.runDue();
    return this.#store;
  }

  #accept(): void {
    if (this.#isReachable) for (const socket of this.#sockets) socket.accept(this.#store);
  }

  #setReachable(isConnected: boolean): void {
    this.#isReachable = isConnected;
    for (const listener of this.#networkListeners) listener({ type: 'other', isConnected });
  }

  readonly #fetch: FetchLike = (url, { method, body }) => {
    if (!this.#isReachable) return Promise.reject(new TypeError('The test has dropped the connection.'));
    const [status, result = {}] = route(this.#current(), method, new URL(url), JSON.parse(body ?? '{}') as object);
    const json = JSON.stringify(result);
    return Promise.resolve({ ok: status < 300, status, json: () => Promise.resolve<unknown>(JSON.parse(json)) });
  };
}

/** An unsigned token that lasts an hour, so that the client reuses and renews it like a real one. */
function createToken(): string {
  const claims = JSON.stringify({ exp: Math.floor(Date.now() / 1_000) + 3_600 });
  return `test.${btoa(claims).replace(/=/g, '')}.token`;
}
