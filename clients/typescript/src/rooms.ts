// All rooms of a client. It rejoins them after a reconnect, and lets them share the requests for a new token.
import { backoff, type Connection } from './connection.js';
import type { RollcallError } from './errors.js';
import { Membership, type MembershipOwner } from './membership.js';
import { OverLimit } from './over-limit.js';
import type { Room, RoomOptions } from './room.js';

/** How long a page has to request the rooms of the previous page. */
const INHERITED_MS = 3_000;

export class Rooms implements MembershipOwner {
  user = '';
  readonly memberships = new Map<string, Membership>();
  readonly observations = new Map<string, Membership>();
  /** The rooms that the client was in before a reconnect get their places first. */
  readonly overLimit = new OverLimit(() => this.connection.state === 'connected' && !this.#isRejoining);
  /** The last token refresh after `forbidden`. */
  #refresh: Promise<void> | undefined;
  /** Identifies the current connection. */
  #epoch = 0;
  /** The memberships that wait for a new token. */
  readonly #waiting = new Set<Membership>();
  #isRejoining = false;
  #retry: ReturnType<typeof setTimeout> | undefined;
  /** The rooms that the session may still be in, and that this page has not requested. Each has its own deadline. */
  readonly inherited = new Map<string, ReturnType<typeof setTimeout> | undefined>();

  constructor(
    readonly connection: Connection,
    readonly onListed: MembershipOwner['onListed'],
  ) {}

  /** The rooms to request a token for. Observed ones would overflow its claim. */
  ids(): string[] {
    return [...this.memberships.keys()];
  }

  /** The observation and the membership of a room. In this order, ending both does not start to observe. */
  of(id: string): Membership[] {
    const observation = this.observations.get(id) ?? this.overLimit.find(id, true);
    return [observation, this.memberships.get(id) ?? this.overLimit.find(id, false)].filter((each) => !!each);
  }

  #all(): Membership[] {
    return [...this.observations.values(), ...this.memberships.values()];
  }

  /** Whether the client is joining or rejoining the room. */
  isPending(id: string): boolean {
    return this.of(id).some(({ snapshot }) => ['joining', 'reconnecting'].includes(snapshot.status));
  }

  /** Returns a new handle on a room, and joins it if it is the first. */
  acquire<S>(id: string, state?: S, options?: RoomOptions): Room<S> {
    this.#disinherit(id);
    const known = this.memberships.get(id);
    const listing = options?.listed === false ? 'counted' : 'listed';
    if (known) return known.acquire(state === undefined && !options && known.hasHandles() ? 'either' : listing, state);
    // The app is trying again itself, and may never release the rejected handles.
    this.overLimit.delete(this.overLimit.find(id, false));
    const membership = new Membership(id, state, this);
    this.memberships.set(id, membership);
    const room = membership.acquire<S>(listing);
    membership.join();
    return room;
  }

  /** Returns a new handle that only observes a room. */
  observe<S>(id: string): Room<S> {
    this.overLimit.find(id, true)?.reopen();
    const known = this.observations.get(id);
    const observation = known ?? new Membership(id, undefined, this, true);
    this.observations.set(id, observation);
    const room = observation.acquire<S>('either');
    if (!known) observation.join();
    return room;
  }

  inherit(rooms: string[]): void {
    for (const room of rooms)
      if (!this.memberships.get(room)?.hasHandles()) this.inherited.set(room, this.inherited.get(room));
  }

  /** Leaves the inherited rooms that the page does not request in time. Elements request theirs once the gate is open. */
  expireInherited(): void {
    if (this.connection.gate.isShut || this.connection.state !== 'connected') return;
    for (const [room, timer] of this.inherited)
      this.inherited.set(room, timer ?? setTimeout(() => this.leaveInherited([room]), INHERITED_MS));
  }

  leaveInherited(rooms = [...this.inherited.keys()]): void {
    for (const room of rooms) {
      if (!this.inherited.has(room)) continue;
      const membership = this.memberships.get(room);
      if (membership) membership.leave();
      else this.sendLeave(room);
    }
  }

  #disinherit(room: string): void {
    clearTimeout(this.inherited.get(room));
    this.inherited.delete(room);
  }

  markEarlier(): void {
    for (const membership of this.#all()) membership.markEarlier();
    this.overLimit.markEarlier();
  }

  onPageEnded(): void {
    this.overLimit.clear();
    for (const membership of this.#all()) membership.endEarlier();
    for (const observation of this.observations.values()) if (!observation.hasHandles()) observation.leave();
    this.inherit(this.ids());
  }

  sync(): void {
    this.expireInherited();
    for (const membership of this.#all()) membership.sync();
  }

  /** Leaves a room, or goes back to observing it. Retries until the server accepts it, or the app joins again. */
  sendLeave(room: string): void {
    if (this.connection.state !== 'connected') {
      if (this.connection.resume) this.inherited.set(room, undefined);
      return;
    }
    this.#disinherit(room);
    const observation = this.observations.get(room);
    if (observation?.snapshot.status === 'reconnecting') this.joinWithNewToken(observation);
    else if (observation) return observation.join();
    this.connection.request({ type: 'leave', room }, (response) => {
      if (response.type !== 'error' || response.after_ms === null) return;
      setTimeout(() => {
        if (!this.memberships.has(room)) this.sendLeave(room);
      }, response.after_ms);
    });
  }

  prepareRefresh(): () => Promise<void> {
    const earlier = this.#refresh;
    return () => {
      if (!this.#refresh || this.#refresh === earlier) this.#refresh = this.connection.tokens.refresh(true);
      return this.#refresh;
    };
  }

  /** Sends the last states before the page or app freezes or goes away. Its members stay for the grace period, but stop typing. */
  flush(): void {
    for (const membership of this.memberships.values()) {
      membership.setOverlay();
      membership.flush();
    }
  }

  /**
   * Joins all rooms on a new connection. The user may have been removed meanwhile, so a rejoin needs either the server's
   * confirmation that the session is still a member, or a new token.
   */
  onConnected(user: string, hasNewToken: boolean, canResume: boolean): void {
    this.user = user;
    this.expireInherited();
    // A membership takes the place of the room's observation.
    for (const [id, membership] of new Map([...this.observations, ...this.memberships])) {
      if (hasNewToken || membership.snapshot.status === 'joining') membership.join();
      else if (canResume && this.memberships.has(id)) membership.resume();
      else this.joinWithNewToken(membership);
    }
    this.overLimit.retryIfDue();
  }

  joinWithNewToken(membership: Membership): void {
    this.#waiting.add(membership);
    if (this.#isRejoining) return;
    this.#isRejoining = true;
    const epoch = this.#epoch;
    queueMicrotask(() => void this.#rejoin(epoch, 0));
  }

  onDisconnected(isClosed: boolean): void {
    this.#epoch++;
    this.#waiting.clear();
    this.#isRejoining = false;
    clearTimeout(this.#retry);
    for (const [room, timer] of this.inherited) {
      clearTimeout(timer);
      this.inherited.set(room, undefined);
    }
    for (const membership of this.#all()) {
      if (isClosed) membership.onClosed();
      else membership.onLost();
    }
  }

  onUserChanged(): void {
    this.overLimit.clear();
    for (const membership of this.#all()) membership.onUserChanged();
    this.inherited.clear();
  }

  async #rejoin(epoch: number, failures: number): Promise<void> {
    if (epoch !== this.#epoch) return;
    try {
      while (this.#waiting.size) {
        // The token must be newer than a removal, so those that are added meanwhile wait for the next one.
        const memberships = [...this.#waiting];
        await this.connection.tokens.refresh();
        if (epoch !== this.#epoch) return;
        for (const membership of memberships) {
          this.#waiting.delete(membership);
          membership.join();
        }
      }
      this.#isRejoining = false;
      this.overLimit.retryIfDue();
    } catch (error) {
      if (epoch !== this.#epoch) return;
      this.#retry = setTimeout(() => void this.#rejoin(epoch, failures + 1), backoff(failures));
      this.connection.report(error as RollcallError);
    }
  }
}
