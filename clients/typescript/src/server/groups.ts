// The calls for groups. Their routes accept no idempotency key, and are safe to retry without one.
import {
  difference,
  groupPath,
  splitChanges,
  toArray,
  userPath,
  type Changes,
  type Ids,
  type SyncResult,
} from './ids.js';
import type { GroupSize, Presence, PresencePage, PresenceStatus, UserGroup, UserGroups } from './schemas.js';
import type { Transport } from './transport.js';

export class Groups {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** The number of members, and of those who are not offline. Both are 0 for an unknown group. */
  async get(group: string): Promise<GroupSize> {
    return this.#transport.call('GET', groupPath(group));
  }

  /** The presences of the members with one of these statuses, in no particular order. Default: all members. */
  async *members(group: string, { status }: { status?: readonly PresenceStatus[] } = {}): AsyncGenerator<Presence> {
    const query = { status: status && toArray(status, 'status').join() };
    for await (const page of this.#transport.pages<PresencePage>(`${groupPath(group)}/members`, query))
      yield* page.presences;
  }

  /** The user's groups, sorted by ID. */
  async *listForUser(user: string): AsyncGenerator<UserGroup> {
    for await (const page of this.#transport.pages<UserGroups>(`${userPath(user)}/groups`)) yield* page.groups;
  }

  /** Adds and removes any number of members. It is not atomic, and is safe to repeat after an error. */
  async update(group: string, changes: Changes): Promise<void> {
    for (const body of splitChanges(changes))
      await this.#transport.call('POST', `${groupPath(group)}/members`, { body });
  }

  /** Makes these users the only members. It reads the members and writes the difference, so run one at a time per group. */
  async sync(group: string, users: Ids): Promise<SyncResult> {
    const { added, removed } = await difference(this.members(group), users);
    if (added.length || removed.length) await this.update(group, { add: added, remove: removed });
    return { added, removed };
  }

  /** Removes all members. */
  async delete(group: string): Promise<void> {
    await this.#transport.call('DELETE', groupPath(group));
  }
}
