// The server's side of the WebSocket protocol, for one connection.
import type { Members, ResponseFrame, ServerFrame, WirePresence } from '../protocol.js';
import type { Session, SessionOwner, StatusRequest } from './account.js';
import { groupChange, roomChange } from './changes.js';
import type { Store, Subscriber } from './store.js';
import { checkObject, invalid, Rejection } from './validation.js';

const PROTOCOL = 11;
const PING_MIN_MS = 20_000;
const PING_MAX_MS = 300_000;
const STATE_MAX_BYTES = 1_024;

type Versions = Record<string, number>;

interface Join {
  room: string;
  state?: unknown;
  listed?: boolean;
  resume?: boolean;
  observe?: boolean;
}

type Request = { id: number } & (
  | { type: 'watch'; users: string[] | Versions }
  | { type: 'unwatch'; users: string[] }
  | { type: 'activity'; state?: string; meta?: unknown }
  | ({ type: 'status' } & StatusRequest)
  | ({ type: 'join' } & Join)
  | { type: 'state'; room: string; state: unknown }
  | { type: 'leave'; room: string }
  | { type: 'follow' | 'unfollow'; group: string }
  | { type: 'ping' | 'token' | 'track_contacts' }
);

interface WatchContacts {
  contacts: Versions;
  more: boolean;
}

export class Handler implements Subscriber, SessionOwner {
  readonly #store: Store;
  readonly #query: URLSearchParams;
  readonly #push: (frame: ServerFrame) => void;
  /** Unset on a connection with `session=false`, which can only set the status. */
  readonly #ownSession: Session | undefined;
  #watchesFriends = false;
  readonly #watched = new Set<string>();
  /** What the client has of each followed group, and each joined or observed room. */
  readonly #groups = new Map<string, WirePresence[]>();
  readonly #rooms = new Map<string, Members>();

  constructor(store: Store, query: URLSearchParams, push: (frame: ServerFrame) => void) {
    this.#store = store;
    this.#query = query;
    this.#push = push;
    store.deadlines.runDue();
    if (query.get('session') === 'false') return;
    this.#ownSession =
      store.account.resume(this, query.get('resume')) ??
      store.account.open(
        this,
        query.get('device') ?? 'unknown',
        query.get('activity') === 'idle',
        query.get('displace') === 'true',
      );
  }

  get #session(): Session {
    if (!this.#ownSession) throw invalid('type', 'this frame needs a session');
    return this.#ownSession;
  }

  welcome(): void {
    const { user } = this.#store;
    const { id: session = null, resume = null } = this.#ownSession ?? {};
    const resumed = !!resume && resume === this.#query.get('resume');
    const ping_ms = Math.min(Math.max(Number(this.#query.get('ping_ms')), PING_MIN_MS), PING_MAX_MS);
    this.#store.subscribers.add(this);
    this.#push({ type: 'welcome', user, session, resumed, ping_ms, resume, now: Date.now(), protocol: PROTOCOL });
    this.onSetting();
    const { active, schedule } = this.#store.account.dnd.state;
    if (active || schedule) this.onDnd();
    this.#store.deadlines.runDue();
  }

  receive(text: string): void {
    const frame = JSON.parse(text) as Request | WatchContacts;
    try {
      if ('contacts' in frame) this.#watchFriends(frame);
      else this.#push(this.#respond(frame));
      if ('room' in frame && frame.type === 'join') this.#store.rooms.onClientJoined(frame.room);
    } catch (error) {
      if (!(error instanceof Rejection && 'id' in frame)) throw error;
      this.#push({ type: 'error', id: frame.id, code: error.code, detail: error.message, after_ms: null });
    }
  }

  onClosed(endsSession: boolean): void {
    this.#store.subscribers.delete(this);
    if (this.#ownSession) this.#store.account.release(this.#ownSession, this, endsSession);
  }

  onLost(reason: 'replaced' | 'displaced' | 'revoked'): void {
    const cause = reason === 'displaced' ? { reason: 'replaced', displaced: true } : { reason };
    this.#push({ type: 'goodbye', ...cause, reconnect: false, after_ms: null });
  }

  isInRoom(room: string): boolean {
    return this.#rooms.has(room) && !!this.#store.rooms.get(room, this.#session);
  }

  onPresence(user: string): void {
    const store = this.#store;
    if (this.#watched.has(user) || (this.#watchesFriends && store.friends.has(user)))
      this.#push({ type: 'presence', presences: [store.presence(user)] });
    for (const group of this.#groups.keys()) if (store.groups.get(group)?.includes(user)) this.onGroup(group);
  }

  onFriend(user: string): void {
    if (!this.#watchesFriends) return;
    if (this.#store.friends.has(user)) {
      this.#push({ type: 'contacts', added: [user], removed: [] });
      this.onPresence(user);
    } else {
      this.#push({ type: 'contacts', added: [], removed: [user] });
      if (!this.#watched.has(user)) this.#push({ type: 'unwatched', users: [user] });
    }
  }

  onSetting(): void {
    this.#push({ type: 'setting', setting: this.#store.account.setting });
  }

  onDnd(): void {
    this.#push({ type: 'dnd', dnd: this.#store.account.dnd.state });
  }

  onRoom(room: string): void {
    const before = this.#rooms.get(room);
    if (!before) return;
    if (this.#store.rooms.forbidden.has(room)) {
      this.#rooms.delete(room);
      return this.#push({ type: 'removed', room });
    }
    const after = this.#syncRoom(null, room);
    const frame = before.me === after.me ? roomChange(room, before, after) : after;
    if (frame) this.#push(frame);
  }

  onGroup(group: string): void {
    const before = this.#groups.get(group);
    if (!before) return;
    if (!this.#store.groups.has(group)) {
      this.#groups.delete(group);
      return this.#push({ type: 'unfollowed', group });
    }
    const frame = groupChange(group, before, this.#syncGroup(group));
    if (frame) this.#push(frame);
  }

  #watchFriends({ contacts, more }: WatchContacts): void {
    const { friends } = this.#store;
    this.#push({ type: 'unwatched', users: Object.keys(contacts).filter((user) => !friends.has(user)) });
    if (more) return;
    this.#watchesFriends = true;
    this.#push(this.#snapshot(null, [...friends]));
  }

  #respond(request: Request): ResponseFrame {
    const { id } = request;
    const { account, rooms } = this.#store;
    switch (request.type) {
      case 'ping':
        return { type: 'pong', id };
      case 'watch': {
        const users = Array.isArray(request.users) ? request.users : Object.keys(request.users);
        for (const user of users) this.#watched.add(user);
        return this.#snapshot(id, users);
      }
      case 'unwatch':
        for (const user of request.users) this.#watched.delete(user);
        break;
      case 'activity':
        account.setActivity(this.#session, request);
        break;
      case 'status':
        account.setStatus(request);
        break;
      case 'join':
        return this.#join(id, request);
      case 'state':
        if (!this.isInRoom(request.room)) throw invalid('room', 'join it first');
        rooms.setState(request.room, this.#session, checkObject('state', request.state, STATE_MAX_BYTES));
        break;
      case 'leave':
        this.#rooms.delete(request.room);
        rooms.leave(request.room, this.#session);
        break;
      case 'follow': {
        const { group } = request;
        const presences = this.#syncGroup(group);
        return { type: 'roster', id, group, presences, online: presences.length, complete: true, more: false };
      }
      case 'unfollow':
        this.#groups.delete(request.group);
        break;
      case 'token':
      case 'track_contacts':
        break;
      default:
        throw invalid('type', 'the test server does not implement this frame');
    }
    return { type: 'ok', id };
  }

  #join(id: number, { room, state, listed, resume, observe }: Join): ResponseFrame {
    const { rooms } = this.#store;
    const checked = checkObject('state', state, STATE_MAX_BYTES);
    if (rooms.forbidden.has(room)) throw new Rejection('forbidden', `the token does not permit ${room}`);
    if (observe && (state ?? listed) !== undefined) throw invalid('observe', 'omit state and listed');
    if (resume && (observe || listed === false || !rooms.get(room, this.#session)?.listed))
      throw new Rejection('conflict', `this session is not a listed member of ${room}; join without resume`);
    // The response includes the change.
    this.#rooms.delete(room);
    if (observe) rooms.leave(room, this.#session);
    else rooms.join(room, this.#session, checked, listed ?? true);
    return this.#syncRoom(id, room);
  }

  #snapshot(id: number | null, users: string[]): ResponseFrame {
    return { type: 'snapshot', id, presences: users.map((user) => this.#store.presence(user)), more: false };
  }

  /** Returns the member list, and records it as sent. */
  #syncRoom(id: number | null, room: string): Members {
    const { members, total } = this.#store.rooms.list(room);
    const own = this.#store.rooms.get(room, this.#session)?.member;
    const me = own && members.includes(own) ? own.member : null;
    const frame: Members = { type: 'members', id, room, me, members, total, more: false };
    this.#rooms.set(room, frame);
    return frame;
  }

  /** Returns the roster, and records it as sent. */
  #syncGroup(group: string): WirePresence[] {
    const presences = this.#store.group(group).filter(({ status }) => status !== 'offline');
    this.#groups.set(group, presences);
    return presences;
  }
}
