// Opens, suspends and closes a client, and passes it from one user or page to the next.
import { CLOSE_NORMAL, type ConnectionState } from './connection.js';
import type { DndState } from './dnd.js';
import type { AllEvents, Emitter } from './events.js';
import type { Groups } from './groups.js';
import { PageSession, type SessionParts } from './page-session.js';
import { observePage } from './page.js';
import type { Profiles } from './profiles.js';
import { Suspension } from './suspension.js';
import { announce, observeSignOuts } from './tabs.js';
import type { Watches } from './watches.js';

export interface Parts extends SessionParts {
  readonly events: Emitter;
  readonly watches: Watches;
  readonly groups: Groups;
  readonly profiles: Profiles;
  readonly dnd: DndState;
}

export class Lifecycle {
  /** The state that the app sees. It is `connected` only once all friends have arrived. */
  state: ConnectionState = 'connecting';
  /** The user whom the server has welcomed. Empty before that, and after a reset. */
  user = '';

  readonly #parts: Parts;
  readonly #page: PageSession;
  /** Set from `open()` until the client is disconnected. */
  #opened: AbortController | undefined;
  /** Moves the client's `pagehide` listener behind those of the app. */
  #listenLast: (() => void) | undefined;
  #isSignedOut = false;
  /** Whether the page has adopted the client, and has seen nothing of its user yet. */
  #isNewPage = false;
  /** Set from `suspend()` to `resume()`. The user is idle meanwhile. */
  #suspension: Suspension | undefined;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#page = new PageSession(parts, {
      cached: () => this.#setCached(!!this.#opened),
      shown: () => this.reconnect(),
    });
  }

  isVerifying(): boolean {
    return this.#page.wasCached || this.#isGated();
  }

  /** Whether the app's listeners must not get this event now. */
  isMuted(event: keyof AllEvents): boolean {
    if (event === 'status' || event === 'dnd') return this.#isGated();
    // The end of the previous page's user does not concern this page.
    return this.#isNewPage && (event === 'reset' || event === 'connection');
  }

  /** Returns a signal that is aborted when the client is disconnected, or nothing if it was open already. */
  open(): AbortSignal | undefined {
    if (this.#opened) return;
    const { connection } = this.#parts;
    this.#isSignedOut = false;
    const { signal } = (this.#opened = new AbortController());
    this.#page.onOpened(signal);
    this.#listenLast = observePage(this.#page, signal);
    observeSignOuts((account) => connection.onSignOut(account), signal);
    connection.open();
    return signal;
  }

  close(): void {
    this.#parts.status.flush();
    this.#parts.connection.close();
  }

  /** `user` is empty for the client's own. */
  signOut(user: string): void {
    const account = user ? { user } : this.#parts.connection.account();
    if (!user && !this.#hadUser() && !this.#isSignedOut)
      console.warn('Rollcall: the user is not known yet, so other tabs stay signed in. Call signOut({ user }).');
    // A `reset` listener may navigate away or connect again, so the announcement comes first.
    announce(account);
    this.#signOutHere();
  }

  async suspend(): Promise<void> {
    if (this.#opened && !this.#suspension) {
      const { connection, activity, rooms } = this.#parts;
      rooms.flush();
      activity.setSuspended(true);
      this.#suspension = new Suspension(connection);
    }
    await this.#suspension?.done;
  }

  resume(): void {
    this.#endSuspension();
    this.#parts.connection.restore();
    this.#parts.activity.setSuspended(false);
  }

  /** Ends the session, but keeps what the page has requested for `reconnect`. */
  disconnect(): void {
    this.#parts.connection.tokens.discard();
    if (this.#opened) this.#parts.connection.suspend(CLOSE_NORMAL);
  }

  reconnect(): void {
    if (!this.#suspension) this.#parts.connection.restore();
  }

  setState(state: ConnectionState): void {
    if (state === this.state) return;
    this.state = state;
    this.#isNewPage &&= this.#isGated();
    this.#parts.events.emit('connection', state);
  }

  setGated(isGated: boolean): void {
    if (isGated === this.#isGated()) return;
    const { connection, events } = this.#parts;
    if (isGated || !this.#opened) this.#markEarlier();
    // A held `invisible` is sent here, before anything that others could see.
    if (isGated) connection.gate.isShut = true;
    else connection.gate.open();
    if (!this.#page.wasCached) events.emit('verifying', isGated);
    this.#catchUp();
  }

  /** Ends what the page's scripts have requested, as if the next page had a new client. */
  endPage(): void {
    const { events, connection, rooms, profiles } = this.#parts;
    this.#isNewPage = true;
    events.onPageEnded();
    connection.gate.onPageEnded();
    this.#markEarlier();
    rooms.onPageEnded();
    profiles.onPageEnded();
    this.#endEarlier();
    // The new page's scripts add their listeners first.
    setTimeout(() => this.#catchUp());
  }

  onWelcome(user: string): void {
    this.#listenLast?.();
    this.user = user;
    this.#page.dropHandover();
  }

  onConnectionState(state: ConnectionState): void {
    const { connection, watches, rooms, groups } = this.#parts;
    if (state === 'disconnected') this.#onDisconnected();
    if (state === 'reconnecting') this.#suspension?.finish();
    if (state === 'connected' || state === 'disconnected') this.#setCached(false);
    // The client is connected once it has all friends.
    if (state === 'connected') return;
    if (state !== 'connecting') {
      watches.dropLingering();
      rooms.onDisconnected(state === 'disconnected');
      groups.onDisconnected(state === 'disconnected');
      watches.markStale();
    }
    // A listener has called `close()` or `connect()`.
    if (state !== connection.state) return;
    // Until it is connected for the first time, it stays in `connecting`.
    if (state !== 'reconnecting' || this.state !== 'connecting') this.setState(state);
  }

  onSignedOut(): void {
    // A visitor has no data to drop.
    if (this.#hadUser()) this.#signOutHere();
    else this.close();
  }

  /** Drops everything of the earlier user. */
  reset(): void {
    const { connection, events, watches, status, dnd, profiles, rooms } = this.#parts;
    watches.onUserChanged();
    this.user = '';
    status.onUserChanged();
    dnd.value = null;
    dnd.stop();
    connection.gate.onUserChanged();
    this.#endEarlier();
    profiles.onUserChanged();
    rooms.onUserChanged();
    this.#page.onUserChanged();
    events.emit('friends', watches.store.list());
    events.emit('reset', undefined);
  }

  #isGated(): boolean {
    return this.#parts.connection.gate.isShut;
  }

  #setCached(wasCached: boolean): void {
    const before = this.isVerifying();
    this.#page.wasCached = wasCached;
    if (this.isVerifying() !== before) this.#parts.events.emit('verifying', !before);
  }

  /** Sends what the gate has held back, and emits the data that the page's listeners have missed. */
  #catchUp(): void {
    const { connection, events, rooms, groups, activity, meta, watches, status, dnd, profiles } = this.#parts;
    rooms.sync();
    groups.sync();
    if (this.#isGated()) return;
    activity.sync();
    meta.sync();
    watches.scheduleSync();
    const isNewPage = this.#isNewPage && this.state !== 'connecting';
    if (isNewPage) this.#isNewPage = false;
    // The cached data may still turn out to be another user's.
    if (this.state === 'connecting' && connection.state !== 'connected') return;
    if (status.value) events.emit('status', status.value);
    if (dnd.value) events.emit('dnd', dnd.value);
    watches.replay();
    profiles.replay();
    if (isNewPage) events.emit('connection', this.state);
  }

  #endSuspension(): void {
    this.#suspension?.cancel();
    this.#suspension = undefined;
  }

  #hadUser(): boolean {
    const { user, sub } = this.#parts.connection.account();
    return !!(user ?? sub);
  }

  #signOutHere(): void {
    // A `reset` listener may run the app's own sign-out, which calls `signOut()` again.
    if (this.#isSignedOut) return;
    const { connection, activity } = this.#parts;
    this.#isSignedOut = true;
    this.close();
    // This also releases a hold that was set on a closed client.
    if (!this.#isGated()) activity.markEarlier();
    activity.onClosed();
    connection.resume = null;
    this.reset();
  }

  /** What the app has requested so far is for the present user. What it requests from now on is also for a new one. */
  #markEarlier(): void {
    const { watches, activity, meta, rooms, groups } = this.#parts;
    for (const part of [watches, activity, meta, rooms, groups]) part.markEarlier();
  }

  #endEarlier(): void {
    const { watches, activity, meta, groups } = this.#parts;
    for (const part of [watches, activity, meta, groups]) part.endEarlier();
  }

  #onDisconnected(): void {
    const { meta, profiles, activity, status, dnd } = this.#parts;
    // Behind the gate, the client closes to connect as the page's user.
    if (!this.#isGated()) {
      this.#markEarlier();
      this.#page.dropHandover();
    }
    meta.onClosed();
    profiles.onClosed();
    if (this.#opened) activity.clock.stop();
    this.#opened?.abort();
    this.#opened = undefined;
    this.#page.onClosed();
    activity.onClosed();
    this.#endSuspension();
    status.onClosed();
    dnd.stop();
  }
}
