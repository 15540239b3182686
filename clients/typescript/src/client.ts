import { Activity, type ActivityOptions } from './activity.js';
import { CLOSE_NORMAL, Connection, type ConnectionOptions, type ConnectionState } from './connection.js';
import { DndState, toDnd, type Dnd, type DndSchedule } from './dnd.js';
import { closed, type RollcallError } from './errors.js';
import type { Group, MemberPage, PageOptions } from './group.js';
import { Groups } from './groups.js';
import type { IdleOptions } from './idle.js';
import { toId, type Id } from './ids.js';
import { add, call, type Listener } from './listeners.js';
import { SessionMeta } from './meta.js';
import { observePage, type PageEvents } from './page.js';
import { PresenceStore } from './presence-store.js';
import { toMyStatus, type MyStatus, type Presence, type SettableStatus } from './presence.js';
import { Profiles, roomOf, type Profile, type ProfileOptions } from './profiles.js';
import type { ServerFrame, Welcome } from './protocol.js';
import { observeApp, type AppOptions } from './react-native.js';
import { bind, publish } from './reactivity.js';
import { releasePosition, storeSession, takeSession, type StoredSession } from './resume.js';
import type { Room, RoomOptions } from './room.js';
import { Rooms } from './rooms.js';
import {
  deleteScheduled,
  fetchScheduled,
  setScheduled,
  type ScheduledStatus,
  type ScheduledStatusOptions,
} from './scheduled.js';
import { ManualStatus } from './status.js';
import { Suspension } from './suspension.js';
import { announce, observeSignOuts } from './tabs.js';
import { Watches } from './watches.js';

/** The first protocol version in which a join can resume a membership. */
const ROOM_RESUME_PROTOCOL = 8;
/** The first protocol version with snoozes and quiet hours. */
const DND_PROTOCOL = 8;
/** The first protocol version in which the server reports each start and end of quiet hours. */
const DND_TRANSITIONS_PROTOCOL = 9;

export interface Options extends ConnectionOptions, AppOptions, IdleOptions {}

export interface StatusOptions {
  /** The status text, visible to watchers. */
  text?: string | null;
  /** Application data, visible to watchers. */
  meta?: Record<string, unknown>;
  /** Seconds until the status expires. Default: never. */
  expiresIn?: number;
  /** Keeps `text` and `meta` visible while the user is offline. */
  showOffline?: boolean | undefined;
}

export interface Events {
  /** The new presence of a friend or watched user. */
  presence: Presence;
  /** All friends, emitted when the list or a friend's presence changes. */
  friends: readonly Presence[];
  /** The user's manual status, emitted when it changes on any device. */
  status: MyStatus;
  /** The user's snooze and quiet hours, emitted when they are changed on any device, start or end. */
  dnd: Dnd;
  connection: ConnectionState;
  /** The user has changed or signed out. The client has dropped the earlier user's data, and ended their watches, rooms and groups. */
  reset: undefined;
  /** A background operation failed. Without a listener, the error is logged to the console. */
  error: RollcallError;
}

/** All events. `Events` stays as it is, because apps have types with an entry for each of its keys. */
interface AllEvents extends Events {
  verifying: boolean;
}

const NO_FRIENDS: readonly Presence[] = [];

/** Creates a client and connects it. */
export function connect(options: Options): Rollcall {
  const rollcall = new Rollcall(options);
  rollcall.connect();
  return rollcall;
}

/** A client for one user. It reconnects automatically and keeps the watched presences up to date. */
export class Rollcall {
  declare readonly connectionState: ConnectionState;
  /** Whether the client is checking that its user is still signed in, as after Back. Do not show its data meanwhile. */
  declare readonly verifying: boolean;

  readonly #connection: Connection;
  #state: ConnectionState = 'connecting';
  #isSignedOut = false;
  /** The user whom the server has welcomed. Empty before that, and after a reset. */
  #user = '';
  /** Set from when the page enters the back/forward cache until the client has connected or closed. */
  #wasCached = false;
  /** Whether the page has adopted the client, and has seen nothing of its user yet. */
  #isNewPage = false;
  /** The previous document's session, until the client has connected. It may be that of the next user. */
  #handover: StoredSession | undefined;
  readonly #app: AppOptions;
  readonly #listeners = new Map<keyof AllEvents, Set<Listener<never>>>();
  /** The library's own listeners, which do not end with a page. */
  readonly #lastingListeners = new Map<keyof AllEvents, Set<Listener<never>>>();
  /** Called when the server accepts a token, also that of a new connection. */
  readonly #tokenListeners = new Set<Listener<undefined>>();
  #page: AbortController | undefined;
  /** Moves the client's `pagehide` listener behind those of the app. */
  #listenLast: (() => void) | undefined;
  /** Incremented on every event, so that a reactive proxy detects the change. */
  #revision = 0;
  readonly #notifyProxy: () => void;

  readonly #presences = new PresenceStore();
  readonly #watches: Watches;
  readonly #rooms: Rooms;
  readonly #groups: Groups;
  readonly #profiles: Profiles;
  readonly #meta: SessionMeta;
  readonly #status: ManualStatus;
  readonly #dnd: DndState;
  readonly #activity: Activity;
  /** Set from `suspend()` to `resume()`. The user is idle meanwhile. */
  #suspension: Suspension | undefined;

  /** Creates a client. It does nothing until `connect()` is called. */
  constructor(options: Options) {
    this.#app = options;
    this.#connection = new Connection(options, {
      defaultDevice: options.AppState ? 'mobile' : 'unknown',
      rooms: () => this.#rooms.ids(),
      activity: () => this.#activity.current(),
      signedOut: () => this.#onSignedOut(),
      welcome: (frame, hasNewToken) => this.#welcome(frame, hasNewToken),
      frame: (frame) => this.#receive(frame),
      token: () => {
        this.#groups.onToken();
        call(this.#tokenListeners, undefined);
      },
      userChanged: () => this.#reset(),
      state: (state) => {
        if (state === 'disconnected') this.#onDisconnected();
        if (state === 'reconnecting') this.#suspension?.finish();
        if (state === 'connected' || state === 'disconnected') this.#setCached(false);
        // The client is connected once it has all friends.
        if (state === 'connected') return;
        if (state !== 'connecting') {
          this.#watches.dropLingering();
          this.#rooms.onDisconnected(state === 'disconnected');
          this.#groups.onDisconnected(state === 'disconnected');
          this.#watches.markStale();
        }
        // A listener has called `close()` or `connect()`.
        if (state !== this.#connection.state) return;
        // Until it is connected for the first time, it stays in `connecting`.
        if (state !== 'reconnecting' || this.#state !== 'connecting') this.#setState(state);
      },
      error: (error) => {
        if (!this.#emit('error', error)) console.warn(String(error));
      },
    });
    this.#watches = new Watches(this.#connection, this.#presences, {
      presence: (presence) => this.#emit('presence', presence),
      friends: () => this.#emit('friends', this.friends()),
      touch: () => this.#touch(),
      complete: () => this.#setState('connected'),
    });
    this.#activity = new Activity(this.#connection, options);
    this.#rooms = new Rooms(this.#connection, (room, members) => this.#profiles.onListed(room, members));
    // Groups share the requests for a new token with the rooms.
    this.#groups = new Groups(this.#rooms);
    this.#profiles = new Profiles(this.#connection, this.#rooms, () => this.#touch());
    this.#meta = new SessionMeta(this.#connection, () => this.#activity.sync());
    this.#status = new ManualStatus(this.#connection, (status) => this.#emit('status', status));
    this.#dnd = new DndState(this.#connection, (dnd) => this.#emit('dnd', dnd));
    this.#notifyProxy = publish(this, () => ({
      connectionState: this.#state,
      verifying: this.#wasCached || this.#isGated(),
      revision: this.#revision,
    }));
    const methods = Object.getOwnPropertyNames(Rollcall.prototype).filter((name) => name !== 'constructor');
    bind<Rollcall>(this, methods as (keyof Rollcall)[]);
    bind<Rollcall>(this, ['friends', 'presence', 'myStatus', 'dnd', 'profile', 'now'], 'revision');
  }

  /** Connects, and reconnects until `close()` is called. */
  connect(): void {
    if (this.#page) return;
    this.#isSignedOut = false;
    const { signal } = (this.#page = new AbortController());
    this.#takeSession(!this.#connection.resume);
    this.#activity.clock.start();
    this.#listenLast = observePage(this.#pageEvents, signal);
    observeSignOuts((account) => this.#connection.onSignOut(account), signal);
    this.#connection.open();
    observeApp(this.#app, this, signal);
  }

  /** Ends the session. The user goes offline immediately, unless they have another session. A pending status is still sent. */
  close(): void {
    this.#status.flush();
    this.#connection.close();
  }

  /**
   * Closes this client and the same user's clients in all tabs of this origin. Each drops the user's data and emits `reset`.
   * `user` is needed before this client's first token, as while the page loads or on a separate sign-out page.
   */
  signOut(options: { user?: Id } = {}): void {
    const user = toId(options.user ?? '');
    const account = user ? { user } : this.#connection.account();
    if (!user && !this.#hadUser() && !this.#isSignedOut)
      console.warn('Rollcall: the user is not known yet, so other tabs stay signed in. Call signOut({ user }).');
    // A `reset` listener may navigate away or connect again, so the announcement comes first.
    announce(account);
    this.#signOutHere();
  }

  /**
   * Disconnects until `resume()`, for an app that enters the background. Without another session, the user is away at once
   * and offline after the grace period. Resolves within a second. Does nothing before `connect()` or after `close()`.
   */
  async suspend(): Promise<void> {
    if (this.#page && !this.#suspension) {
      this.#rooms.flush();
      this.#activity.setSuspended(true);
      this.#suspension = new Suspension(this.#connection);
    }
    await this.#suspension?.done;
  }

  /** Reconnects immediately after `suspend()`, and restores the activity. */
  resume(): void {
    this.#endSuspension();
    this.#connection.restore();
    this.#activity.setSuspended(false);
  }

  /** Checks the connection, or skips the backoff. Browsers and the `NetInfo` option report changes automatically. */
  networkChanged(): void {
    this.#connection.wake();
  }

  /**
   * Calls `getToken` and sends the new token, for example after the user's permissions have changed. Resolves once the server
   * has accepted it. Without a connection, it waits for the next one.
   */
  refreshToken(): Promise<void> {
    const { gate, tokens } = this.#connection;
    return gate.pass(() => (this.#state === 'disconnected' ? Promise.reject(closed()) : tokens.refresh(true)));
  }

  /** The server's time in Unix milliseconds. It is the local time before the first connection, and with a server older than 0.4.0. */
  now(): number {
    return this.#connection.now();
  }

  /** Adds a listener. Returns a function that removes it. `scope` is internal. */
  on<E extends keyof AllEvents>(event: E, listener: Listener<AllEvents[E]>, scope?: 'lasting'): () => void {
    return add(scope === 'lasting' ? this.#lastingListeners : this.#listeners, event, listener);
  }

  /** The user's contacts, sorted by id. Returns the same array until one of them changes. */
  friends(): readonly Presence[] {
    return this.#isGated() ? NO_FRIENDS : this.#presences.list();
  }

  /** The presence of a friend or watched user. Returns the same object until it changes. */
  presence(user: Id): Presence | undefined {
    return this.#isGated() ? undefined : this.#presences.get(toId(user));
  }

  /**
   * Watches users and calls `listener` with each change. Returns a function that ends the watch. Users that the viewer may
   * not see appear as offline. `presence(user)` stays up to date for up to 30 seconds after the last watch has ended.
   */
  watch(users: Id | readonly Id[], listener?: Listener<Presence>): () => void {
    return this.#watches.add([users].flat().map(toId), listener);
  }

  /**
   * Joins a room with an initial state, such as `{ team: 'red' }`. The token's `rooms` claim must permit the room.
   * Each call returns a new handle, and the client stays in the room until all are released. The member is listed
   * while any handle requests it. A later call without `state` and `options` changes nothing, and a later `state` applies
   * only if that call makes a counted member listed.
   */
  room<S = Record<string, unknown>>(id: Id, state?: S, options?: RoomOptions): Room<S> {
    return this.#rooms.acquire(toId(id), state, options);
  }

  /**
   * Shows a room's members without joining it. Every token must permit the room, for example with a pattern, because
   * `getToken` is not told about it. The session is still a member while it has a handle from `room()`.
   */
  observeRoom<S = Record<string, unknown>>(id: Id): Room<S> {
    return this.#rooms.observe(toId(id));
  }

  /** Leaves a room immediately and releases all its handles, also observing ones. Does nothing if there are none. */
  leaveRoom(id: Id): void {
    for (const each of this.#rooms.of(toId(id))) each.leave();
  }

  /**
   * Follows the members of a group who are online. The user must be a member. Each call returns a new handle, and the client
   * follows the group until all are released.
   */
  group(id: Id): Group {
    return this.#groups.acquire(toId(id));
  }

  /** Fetches a page of a group's members over HTTP, without following the group. */
  async groupMembers(id: Id, options?: PageOptions): Promise<MemberPage> {
    return this.#groups.page(toId(id), options);
  }

  /** The user's manual status, or `null` until it is known. */
  myStatus(): MyStatus | null {
    return this.#isGated() ? null : this.#status.value;
  }

  /** Sets the manual status on all devices. Resolves once it is durable. Waits for a connection if necessary. */
  setStatus(status: SettableStatus, options: StatusOptions = {}): Promise<void> {
    return this.#connection.gate.pass(() => this.#setStatus(status, options), status === 'invisible');
  }

  #setStatus(status: SettableStatus, { text, meta, expiresIn, showOffline }: StatusOptions): Promise<void> {
    if (this.connectionState === 'disconnected') return Promise.reject(closed());
    const expires_at = expiresIn ? this.now() + expiresIn * 1_000 : null;
    // Older nodes reject the field, even if it is false.
    const body = { status, text, meta, ...(showOffline && { show_offline: true }) };
    const setting = toMyStatus({ ...body, text: text === '' ? null : (text ?? null), meta: meta ?? {}, expires_at });
    // The server accepts only whole seconds.
    return this.#status.set(setting, { ...body, expires_in_s: expiresIn && Math.ceil(expiresIn) });
  }

  /** The user's snooze and quiet hours. It is `null` before the first connection, and with a cluster older than 0.4.0. */
  dnd(): Dnd | null {
    return this.#isGated() ? null : this.#dnd.value;
  }

  /** Requests the current value of `dnd()` from the server. */
  fetchDnd(): Promise<Dnd> {
    return this.#dnd.call('GET');
  }

  /** Turns do not disturb on for at most a year. It replaces an earlier snooze, and leaves the manual status alone. */
  snooze(seconds: number): Promise<Dnd> {
    return this.#dnd.call('PUT', '/snooze', { expires_in_s: Math.ceil(seconds) });
  }

  /** Replaces the weekly quiet hours. */
  setDndSchedule({ timeZone, periods }: DndSchedule): Promise<Dnd> {
    return this.#dnd.call('PUT', '/schedule', { time_zone: timeZone, periods });
  }

  deleteDndSchedule(): Promise<Dnd> {
    return this.#dnd.call('DELETE', '/schedule');
  }

  /** Ends the snooze and the periods that are running. The next period applies again. */
  endDnd(): Promise<Dnd> {
    return this.#dnd.call('DELETE');
  }

  /** Sets a status for a span of time, such as a meeting. It replaces the entry with this ID, and leaves the manual status alone. */
  setScheduledStatus(id: Id, entry: ScheduledStatusOptions): Promise<ScheduledStatus> {
    return setScheduled(this.#connection, id, entry);
  }

  /** Fetches the scheduled statuses that have not ended, ordered by start. */
  fetchScheduledStatuses(): Promise<ScheduledStatus[]> {
    return fetchScheduled(this.#connection);
  }

  /** Also succeeds if there is no such entry. */
  deleteScheduledStatus(id: Id): Promise<void> {
    return deleteScheduled(this.#connection, id);
  }

  /**
   * Sets the activity. In a page, `active` counts as input and `idle` lasts until the next input, unless `hold` is set.
   * Elsewhere, or without idle detection, the state lasts until the next call.
   */
  setActivity(state: 'active' | 'idle', options?: ActivityOptions): void;
  /** This form can be passed as a callback. */
  setActivity(state: 'active' | 'idle'): void;
  setActivity(state: 'active' | 'idle', options?: ActivityOptions): void {
    this.#activity.set(state, options?.hold);
  }

  /** Reports input that the page cannot see, such as in an iframe or from a desktop shell. It can be called at any rate. */
  reportInput(): void {
    this.#activity.onInput();
  }

  /**
   * Shows what the user is doing, such as `{ game: 'chess' }`, in the presence's `meta`. It ends with this session and
   * leaves the manual status alone. Each call replaces the previous value, and `{}` clears it.
   */
  setSessionMeta(meta: Record<string, unknown>): void {
    this.#meta.set(meta);
  }

  /** A profile that `watchProfile` has loaded. Returns the same object until it changes. */
  profile(user: Id, options?: ProfileOptions): Profile | undefined;
  /** This form can be passed to `map`. */
  profile(user: Id): Profile | undefined;
  profile(user: Id, options?: ProfileOptions): Profile | undefined {
    return this.#profiles.get(toId(user), roomOf(options));
  }

  /**
   * Loads a profile, refreshes it every five minutes, and calls `listener` when `profile(user)` changes. Calls in the same
   * task share a request. Returns a function that ends the watch.
   */
  watchProfile(user: Id, listener: Listener<Profile | undefined> = () => {}, options?: ProfileOptions): () => void {
    return this.#profiles.watch(toId(user), listener, roomOf(options));
  }

  /** Fetches the profiles of any number of users, in the same order. It bypasses the cache. */
  fetchProfiles(users: readonly Id[], options?: ProfileOptions): Promise<Profile[]>;
  /** This form can be passed to `map`. */
  fetchProfiles(users: readonly Id[]): Promise<Profile[]>;
  async fetchProfiles(users: readonly Id[], options?: ProfileOptions): Promise<Profile[]> {
    return this.#profiles.query(users.map(toId), roomOf(options));
  }

  /** Replaces the user's whole profile. */
  setProfile({ name, meta }: Partial<Omit<Profile, 'user'>>): Promise<void> {
    return this.#profiles.write({ method: 'PUT', body: { name, meta } });
  }

  deleteProfile(): Promise<void> {
    return this.#profiles.write({ method: 'DELETE' });
  }

  /** @internal What the components need, mostly to pass the client from page to page. */
  internals() {
    return {
      user: this.#user,
      isIdle: this.#activity.current() === 'idle',
      /** They are called when the server has accepted a new token on the open connection. */
      tokenListeners: this.#tokenListeners,
      profiles: this.#profiles,
      rooms: this.#rooms,
      clock: this.#activity.clock,
      signedOut: () => this.#onSignedOut(),
      setVerifying: (isVerifying: boolean) => this.#setGated(isVerifying),
      endPage: () => this.#endPage(),
      /** Ends the session, but keeps what the page has requested for `reconnect`. */
      disconnect: () => {
        this.#connection.tokens.discard();
        if (this.#page) this.#connection.suspend(CLOSE_NORMAL);
      },
      reconnect: () => {
        if (!this.#suspension) this.#connection.restore();
      },
    };
  }

  #setCached(wasCached: boolean): void {
    const before = this.verifying;
    this.#wasCached = wasCached;
    if (this.verifying !== before) this.#emit('verifying', !before);
  }

  #isGated(): boolean {
    return this.#connection.gate.isShut;
  }

  #setGated(isGated: boolean): void {
    if (isGated === this.#isGated()) return;
    if (isGated || !this.#page) this.#markEarlier();
    // A held `invisible` is sent here, before anything that others could see.
    if (isGated) this.#connection.gate.isShut = true;
    else this.#connection.gate.open();
    if (!this.#wasCached) this.#emit('verifying', isGated);
    this.#catchUp();
  }

  /** Ends what the page's scripts have requested, as if the next page had a new client. */
  #endPage(): void {
    this.#isNewPage = true;
    this.#listeners.clear();
    this.#connection.gate.onPageEnded();
    this.#markEarlier();
    this.#rooms.onPageEnded();
    this.#profiles.onPageEnded();
    this.#endEarlier();
    // The new page's scripts add their listeners first.
    setTimeout(() => this.#catchUp());
  }

  /** Sends what the gate has held back, and emits the data that the page's listeners have missed. */
  #catchUp(): void {
    this.#rooms.sync();
    this.#groups.sync();
    if (this.#isGated()) return;
    this.#activity.sync();
    this.#meta.sync();
    this.#watches.scheduleSync();
    const isNewPage = this.#isNewPage && this.#state !== 'connecting';
    if (isNewPage) this.#isNewPage = false;
    // The cached data may still turn out to be another user's.
    if (this.#state === 'connecting' && !this.#isOpen()) return;
    if (this.#status.value) this.#emit('status', this.#status.value);
    if (this.#dnd.value) this.#emit('dnd', this.#dnd.value);
    this.#watches.replay();
    this.#profiles.replay();
    if (isNewPage) this.#emit('connection', this.#state);
  }

  #takeSession(shouldResume: boolean): void {
    const stored = takeSession(this);
    if (!stored) return;
    if (shouldResume) this.#handover = stored;
    this.#continueSession(stored, shouldResume);
  }

  #continueSession({ resume, rooms, hasMeta }: StoredSession, shouldResume: boolean): void {
    if (shouldResume) this.#connection.resume = resume;
    this.#rooms.inherit(rooms);
    this.#rooms.expireInherited();
    if (hasMeta) this.#meta.resend();
  }

  #onSignedOut(): void {
    // A visitor has no data to drop.
    if (this.#hadUser()) this.#signOutHere();
    else this.close();
  }

  #endSuspension(): void {
    this.#suspension?.cancel();
    this.#suspension = undefined;
  }

  #hadUser(): boolean {
    const { user, sub } = this.#connection.account();
    return !!(user ?? sub);
  }

  #signOutHere(): void {
    // A `reset` listener may run the app's own sign-out, which calls `signOut()` again.
    if (this.#isSignedOut) return;
    this.#isSignedOut = true;
    this.close();
    // This also releases a hold that was set on a closed client.
    if (!this.#isGated()) this.#activity.markEarlier();
    this.#activity.onClosed();
    this.#connection.resume = null;
    this.#reset();
  }

  readonly #pageEvents: PageEvents = {
    input: () => this.#activity.onInput(),
    visibility: () => {
      this.#activity.clock.onVisibilityChange();
      this.#activity.sync();
    },
    freeze: (isFrozen) => {
      if (isFrozen) this.#rooms.flush();
      this.#activity.setFrozen(isFrozen);
    },
    wake: () => this.#connection.wake(),
    hide: (isCached) => {
      this.#rooms.flush();
      this.#rooms.leaveInherited();
      const hasMeta = this.#meta.isSet();
      const rooms = [...this.#rooms.ids(), ...this.#rooms.inherited.keys()];
      storeSession(this, { resume: this.#connection.resume, rooms, hasMeta });
      if (hasMeta) this.#meta.invalidate();
      this.#activity.clock.onPageHide();
      if (!isCached) return;
      // The next page of the site may resume the session and change its activity.
      this.#activity.invalidate();
      this.#connection.suspend();
      this.#setCached(!!this.#page);
    },
    stored: () => this.#takeSession(!this.#isOpen()),
    show: () => {
      // The user may have signed out on another page.
      if (this.#wasCached) this.#connection.tokens.discard();
      this.#takeSession(!this.#isOpen());
      this.#activity.clock.onPageShow();
      if (!this.#suspension) this.#connection.restore();
    },
  };

  #isOpen(): boolean {
    return this.#connection.state === 'connected';
  }

  #setState(state: ConnectionState): void {
    if (state === this.#state) return;
    this.#state = state;
    this.#isNewPage &&= this.#isGated();
    this.#emit('connection', state);
  }

  #touch(): void {
    this.#revision++;
    this.#notifyProxy();
  }

  #emit<E extends keyof AllEvents>(event: E, value: AllEvents[E]): boolean {
    this.#touch();
    type Listeners = Set<Listener<AllEvents[E]>> | undefined;
    call(this.#lastingListeners.get(event) as Listeners, value);
    if (this.#isGated() && (event === 'status' || event === 'dnd')) return false;
    // The end of the previous page's user does not concern this page.
    if (this.#isNewPage && (event === 'reset' || event === 'connection')) return false;
    return call(this.#listeners.get(event) as Listeners, value);
  }

  /** Sends the activity, the pending status and the known contacts on a new connection. */
  #welcome({ resumed, user, protocol = 0 }: Welcome, hasNewToken: boolean): void {
    this.#listenLast?.();
    this.#user = user;
    this.#handover = undefined;
    this.#activity.onConnected(resumed);
    this.#status.send();
    this.#meta.onConnected(resumed);
    this.#profiles.onConnected(user);
    this.#rooms.onConnected(user, hasNewToken, resumed && protocol >= ROOM_RESUME_PROTOCOL);
    this.#groups.onConnected();
    call(this.#tokenListeners, undefined);
    this.#watches.onConnected();
    if (protocol >= DND_PROTOCOL) this.#dnd.onConnected(protocol >= DND_TRANSITIONS_PROTOCOL);
  }

  #receive(frame: ServerFrame): void {
    switch (frame.type) {
      case 'snapshot':
      case 'presence':
      case 'contacts':
      case 'unwatched':
        return this.#watches.receive(frame);
      case 'setting':
        return this.#status.receive(toMyStatus(frame.setting));
      case 'dnd':
        return this.#dnd.receive(toDnd(frame.dnd));
      case 'members':
      case 'room':
        return this.#rooms.of(frame.room).forEach((each) => each.receive(frame));
      case 'removed':
        return this.#rooms.of(frame.room).forEach((each) => each.onRemoved());
      case 'roster':
      case 'group':
      case 'unfollowed':
        return this.#groups.receive(frame);
    }
  }

  /** What the app has requested so far is for the present user. What it requests from now on is also for a new one. */
  #markEarlier(): void {
    for (const part of [this.#watches, this.#activity, this.#meta, this.#rooms, this.#groups]) part.markEarlier();
  }

  #endEarlier(): void {
    for (const part of [this.#watches, this.#activity, this.#meta, this.#groups]) part.endEarlier();
  }

  /** Drops everything of the earlier user. */
  #reset(): void {
    this.#watches.onUserChanged();
    this.#user = '';
    this.#status.value = this.#dnd.value = null;
    this.#dnd.stop();
    this.#connection.gate.onUserChanged();
    this.#endEarlier();
    this.#profiles.onUserChanged();
    this.#rooms.onUserChanged();
    if (this.#handover) this.#continueSession(this.#handover, true);
    this.#emit('friends', this.#presences.list());
    this.#emit('reset', undefined);
  }

  #onDisconnected(): void {
    // Behind the gate, the client closes to connect as the page's user.
    if (!this.#isGated()) {
      this.#markEarlier();
      this.#handover = undefined;
    }
    this.#meta.onClosed();
    this.#profiles.onClosed();
    if (this.#page) this.#activity.clock.stop();
    this.#page?.abort();
    this.#page = undefined;
    releasePosition(this);
    this.#activity.onClosed();
    this.#endSuspension();
    this.#status.onClosed();
    this.#dnd.stop();
  }
}
