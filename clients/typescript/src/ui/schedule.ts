// The user's running scheduled statuses. The server does not push them, so they are fetched when they may have changed.
import type { Rollcall } from '../client.js';
import type { ScheduledStatus } from '../scheduled.js';
import { TIMER_MAX_MS } from '../tokens.js';

/** The client's estimate of the server's time lags by the delay of the `welcome`. */
const CLOCK_LAG_MS = 5_000;

export class Schedule {
  /** Whether the last attempt to fetch the entries has failed. */
  isStale = false;
  readonly #client: Rollcall;
  readonly #changed: () => void;
  #entries: readonly ScheduledStatus[] = [];
  /** Identifies the newest request. Responses to earlier ones are ignored. */
  #request: Promise<void> | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #isStopped = false;

  constructor(client: Rollcall, changed: () => void) {
    this.#client = client;
    this.#changed = changed;
  }

  running(): ScheduledStatus[] {
    const now = this.#client.now();
    return this.#entries.filter(({ startsAt, endsAt, dismissed }) => startsAt <= now && now < endsAt && !dismissed);
  }

  /** The IDs that a status picked at this time dismisses. The server ignores any that has not started. */
  dismissedByChoice(at: number): string[] {
    return this.#entries
      .filter(({ startsAt, endsAt }) => startsAt <= at + CLOCK_LAG_MS && at < endsAt)
      .flatMap(({ id, dismissed, showOffline }) => (dismissed || showOffline ? [] : id));
  }

  /** Resolves once the newest request has ended. It never rejects. */
  refresh(): Promise<void> {
    if (this.#client.connectionState !== 'connected') return Promise.resolve();
    const request: Promise<void> = this.#client
      .fetchScheduledStatuses()
      .catch(() => undefined)
      .then((entries) => {
        if (request !== this.#request) return this.#request;
        this.isStale = !entries;
        this.#entries = entries ?? this.#entries;
        return this.#update();
      });
    return (this.#request = request);
  }

  onDismissed(ids: readonly string[]): void {
    this.#entries = this.#entries.filter(({ id }) => !ids.includes(id));
  }

  /** Ends the notifications. */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  /** An entry can start or end without a change of the presence. */
  #update(): void {
    if (this.#isStopped) return;
    clearTimeout(this.#timer);
    const now = this.#client.now();
    const next = this.#entries.flatMap(({ startsAt, endsAt }) => [startsAt, endsAt]).filter((at) => at > now);
    if (next.length) this.#timer = setTimeout(() => this.#update(), Math.min(Math.min(...next) - now, TIMER_MAX_MS));
    this.#changed();
  }
}
