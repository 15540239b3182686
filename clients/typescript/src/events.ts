// A client's events, and their listeners.
import type { ConnectionState } from './connection.js';
import type { Dnd } from './dnd.js';
import type { RollcallError } from './errors.js';
import { add, call, type Listener } from './listeners.js';
import type { MyStatus, Presence } from './presence.js';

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
export interface AllEvents extends Events {
  verifying: boolean;
}

export class Emitter {
  readonly #listeners = new Map<keyof AllEvents, Set<Listener<never>>>();
  /** The library's own listeners, which do not end with a page. */
  readonly #lastingListeners = new Map<keyof AllEvents, Set<Listener<never>>>();
  readonly #onEvent: () => void;
  readonly #isMuted: (event: keyof AllEvents) => boolean;

  /** `onEvent` is called before any listener. A muted event reaches only the lasting listeners. */
  constructor(onEvent: () => void, isMuted: (event: keyof AllEvents) => boolean) {
    this.#onEvent = onEvent;
    this.#isMuted = isMuted;
  }

  on<E extends keyof AllEvents>(event: E, listener: Listener<AllEvents[E]>, isLasting: boolean): () => void {
    return add(isLasting ? this.#lastingListeners : this.#listeners, event, listener);
  }

  /** Returns whether the app has a listener that was called. */
  emit<E extends keyof AllEvents>(event: E, value: AllEvents[E]): boolean {
    this.#onEvent();
    type Listeners = Set<Listener<AllEvents[E]>> | undefined;
    call(this.#lastingListeners.get(event) as Listeners, value);
    return !this.#isMuted(event) && call(this.#listeners.get(event) as Listeners, value);
  }

  onPageEnded(): void {
    this.#listeners.clear();
  }
}
