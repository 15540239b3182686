// The public API of a group. Each `Group` is one caller's handle on the roster that the client follows.
import type { RollcallError } from './errors.js';
import { Handle, type Shared } from './handle.js';
import type { Lease } from './leases.js';
import type { Presence, Status } from './presence.js';
import { bind } from './reactivity.js';

/**
 * - `loading`: the roster is not known yet.
 * - `following`: the roster is up to date.
 * - `reconnecting`: the roster is the last known one, marked `stale`. The client follows again automatically.
 * - `rejected`: the server rejected the request. `error.code` is `forbidden` if the user is not a member.
 * - `removed`: the user is no longer a member.
 * - `unfollowed`: `unfollow()` was called on this handle, or the user has changed. This is final.
 *
 * After `rejected` and `removed`, the client tries again with each new token, connection or `group()` call.
 */
export type GroupStatus = 'loading' | 'following' | 'reconnecting' | 'rejected' | 'removed' | 'unfollowed';

export interface PageOptions {
  /** Lists only members with one of these statuses. Default: all members. */
  status?: readonly Exclude<Status, 'other'>[] | undefined;
  /** The size of the page, from 1 to 1,000. Default: 100. */
  limit?: number;
  /** The `next` of the previous page. */
  cursor?: string | null | undefined;
}

export interface MemberPage {
  /** The presences at the time of the request, in no particular order. Watch the users to keep them up to date. */
  readonly members: readonly Presence[];
  /** The cursor of the next page, or `null` at the end. */
  readonly next: string | null;
}

/** The properties of a group at one moment. */
export type GroupSnapshot = Pick<Group, 'members' | 'online' | 'complete' | 'status' | 'error'>;

export const LOADING: GroupSnapshot = { members: [], online: 0, complete: true, status: 'loading', error: null };
const UNFOLLOWED: GroupSnapshot = { ...LOADING, status: 'unfollowed' };

/** A handle on a group, such as a workspace or a guild. The client follows it again after every reconnect. */
export class Group {
  /** The members who are not offline, including the user, sorted by ID. The same array until one of them changes. */
  declare readonly members: readonly Presence[];
  /** The number of members who are not offline. */
  declare readonly online: number;
  /** `false` while too many members are online for the server to send them. `members` is empty then: use `page()`. */
  declare readonly complete: boolean;
  declare readonly status: GroupStatus;
  /** Why the group is `rejected` or `removed`, or why the request is being retried. Otherwise `null`. */
  declare readonly error: RollcallError | null;

  readonly #handle: Handle<Shared>;

  /** @internal */
  constructor(
    readonly id: string,
    shared: Shared,
    lease: Lease,
    /** Fetches a page of the members over HTTP, including those who are offline. */
    readonly page: (options?: PageOptions) => Promise<MemberPage>,
  ) {
    this.#handle = new Handle(this, shared, UNFOLLOWED, lease);
    bind<Group>(this, ['on', 'unfollow']);
  }

  /** Calls `listener` after any property changes, including `status`. Returns a function that removes it. */
  on(_event: 'change', listener: (group: this) => void): () => void {
    return this.#handle.onChange(listener);
  }

  /** Releases this handle, which is empty afterwards. The client stops following when all its handles are released. */
  unfollow(): void {
    this.#handle.release();
  }
}
