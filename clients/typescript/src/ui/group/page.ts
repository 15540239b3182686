// The first online members of a group that is too large for a roster. They are fetched, and then watched.
import type { Rollcall } from '../../client.js';
import type { Group } from '../../group.js';
import type { Presence } from '../../presence.js';
import { warn } from '../input.js';

/** The delay before missing rows are fetched. Delays are up to twice as long, because all viewers see the same changes. */
const REFILL_MS = 3_000;
/** No watch reports that a member who stays visible has left the group. */
const REFRESH_MS = 60_000;

export class WatchedPage {
  readonly #client: Rollcall;
  readonly #group: Group;
  readonly #max: number;
  readonly #changed: () => void;
  #members: readonly Presence[] = [];
  #stopWatch: (() => void) | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** The counts after the last fetch, or nothing while the next one is imminent. Blocked members keep a page short for good. */
  #settled: string | undefined;
  #failures = 0;
  #isStopped = false;

  /** `initial` is shown until the first page arrives. */
  constructor(client: Rollcall, group: Group, max: number, initial: readonly Presence[], changed: () => void) {
    this.#client = client;
    this.#group = group;
    this.#max = max;
    this.#changed = changed;
    this.#watch(initial);
    if (max) void this.#fetch();
  }

  /** Returns the members who are still online, and schedules a fetch if others could take the place of the rest. */
  update(): Presence[] {
    const shown = this.#shown();
    const isShort = shown.length < Math.min(this.#max, this.#group.online);
    if (isShort && this.#settled && this.#settled !== this.#counts()) {
      this.#settled = undefined;
      this.#fetchIn(REFILL_MS);
    }
    return shown;
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    this.#stopWatch?.();
  }

  #shown(): Presence[] {
    return this.#members
      .map((each) => this.#client.presence(each.user) ?? each)
      .filter(({ status }) => status !== 'offline');
  }

  #counts(): string {
    return [this.#shown().length, this.#group.online].join();
  }

  #watch(members: readonly Presence[]): void {
    this.#stopWatch?.();
    this.#members = members;
    this.#stopWatch = this.#client.watch(
      members.map(({ user }) => user),
      this.#changed,
    );
  }

  #fetchIn(ms: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.#fetch(), ms * (1 + Math.random()));
  }

  async #fetch(): Promise<void> {
    this.#settled = undefined;
    try {
      const { members } = await this.#group.page({ status: ['online', 'away', 'dnd'], limit: this.#max });
      if (this.#isStopped) return;
      this.#watch(members);
      this.#failures = 0;
      this.#settled = this.#counts();
      this.#fetchIn(REFRESH_MS);
      this.#changed();
    } catch (error) {
      if (this.#isStopped) return;
      warn('Cannot load the members of a group, and will retry.', error);
      this.#fetchIn(Math.min(REFILL_MS * 2 ** this.#failures++, REFRESH_MS));
    }
  }
}
