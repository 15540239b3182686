// The public API of a room. Each `Room` is one caller's handle on the client's membership in that room.
import type { RollcallError } from './errors.js';
import { Handle, type Shared } from './handle.js';
import type { Lease } from './leases.js';
import { bind } from './reactivity.js';

/** A session in a room. */
export interface Member<S = Record<string, unknown>> {
  /** Stable for the duration of the membership. */
  readonly id: string;
  readonly user: string;
  readonly device: string;
  /** The member's own data, such as typing or a cursor. */
  readonly state: Readonly<S>;
  /** When it joined, in Unix milliseconds. */
  readonly since: number;
  /** Present while the room is `reconnecting`. The member may have left. */
  readonly stale?: boolean;
}

/** A user in a room, with one member for each of their tabs and devices. */
export interface RoomUser<S = Record<string, unknown>> {
  readonly user: string;
  /** In the order in which they joined. */
  readonly members: readonly [Member<S>, ...Member<S>[]];
  /** Present while the room is `reconnecting`. The user may have left. */
  readonly stale?: boolean;
}

export interface RoomOptions {
  /** If `false`, the session is counted in `total` but not listed, like a viewer of a live stream. Default: `true`. */
  listed?: boolean;
}

/**
 * - `joining`: the members are not known yet.
 * - `joined`: the members are up to date.
 * - `reconnecting`: the members are the last known ones. The client rejoins automatically.
 * - `rejected`: the server rejected the join. `error.code` is `forbidden`, or `limit_exceeded` if the room is full or
 *   the client is in too many rooms.
 * - `removed`: a service removed the user, or a new token does not permit the room.
 * - `left`: `leave()` or `leaveRoom()` was called, or the user or the provider has changed.
 *
 * After `limit_exceeded`, the client tries again whenever it leaves another room, until the handle is released. Otherwise
 * the last three are final. Call `room()` again for another attempt.
 */
export type RoomStatus = 'joining' | 'joined' | 'reconnecting' | 'rejected' | 'removed' | 'left';

/** The properties of a room at one moment. */
export type RoomSnapshot<S> = Pick<Room<S>, 'members' | 'users' | 'others' | 'total' | 'me' | 'status' | 'error'>;

export const JOINING: RoomSnapshot<never> = {
  members: [],
  users: [],
  others: [],
  total: 0,
  me: null,
  status: 'joining',
  error: null,
};
const LEFT: RoomSnapshot<never> = { ...JOINING, status: 'left' };

/** What all handles on one room share. */
export interface SharedRoom extends Shared {
  readonly shown: RoomSnapshot<unknown>;
  /** `isRecent`: see `Lease`. */
  set(state: unknown, isRecent: boolean): void;
  /** Sets the keys that are sent on top of the app's state. */
  setOverlay(overlay?: object): void;
}

/** A handle on a room, such as a chat, a document or a match. The client rejoins after every reconnect. */
export class Room<S = Record<string, unknown>> {
  /** All listed members, in the order in which they joined. The same array until one of them changes. */
  declare readonly members: readonly Member<S>[];
  /** `members`, grouped by user. */
  declare readonly users: readonly RoomUser<S>[];
  /** `users` without the client's own user. */
  declare readonly others: readonly RoomUser<S>[];
  /** The number of listed and counted sessions. */
  declare readonly total: number;
  /** This session's member ID if it is listed, otherwise `null`. */
  declare readonly me: string | null;
  declare readonly status: RoomStatus;
  /** Why the room is `rejected` or `removed`, or why the join is being retried. Otherwise `null`. */
  declare readonly error: RollcallError | null;

  readonly #handle: Handle<SharedRoom>;
  readonly #lease: Lease;

  /** @internal */
  constructor(
    readonly id: string,
    shared: SharedRoom,
    lease: Lease,
  ) {
    this.#handle = new Handle(this, shared, LEFT, lease);
    this.#lease = lease;
    bind<Room<S>>(this, ['on', 'set', 'leave', 'shared']);
  }

  /** Calls `listener` after any property changes, including `status`. Returns a function that removes it. */
  on(_event: 'change', listener: (room: this) => void): () => void {
    return this.#handle.onChange(listener);
  }

  /** Replaces this member's state. It can be called at any rate, and does nothing if the handle only observes. */
  set(state: S): void {
    this.#handle.shared?.set(state, this.#lease.isRecent());
  }

  /** Releases this handle, which is empty afterwards. The client leaves the room when all its handles are released. */
  leave(): void {
    this.#handle.release();
  }

  /** @internal */
  shared(): SharedRoom | undefined {
    return this.#handle.shared;
  }
}
