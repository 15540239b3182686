// The joins that have failed with `limit_exceeded`. They are repeated when the client leaves another room.
import type { Membership } from './membership.js';

export class OverLimit {
  /** Oldest first. They are not among the client's rooms, so that they do not overflow a token's claim. */
  readonly #waiting = new Map<Membership, { room: string; observes: boolean }>();
  readonly #canJoin: () => boolean;
  #departures = 0;
  #isDue = false;

  constructor(canJoin: () => boolean) {
    this.#canJoin = canJoin;
  }

  /** Called before a join is sent. Returns a function that makes it wait, unless the client has left a room since. */
  prepareAdd(): (membership: Membership, room: string, observes: boolean) => void {
    const departures = this.#departures;
    return (membership, room, observes) => {
      this.#waiting.set(membership, { room, observes });
      if (departures !== this.#departures) this.#retrySoon();
    };
  }

  find(room: string, observes: boolean): Membership | undefined {
    return [...this.#waiting].find(([, each]) => each.room === room && each.observes === observes)?.[0];
  }

  delete(membership: Membership | undefined): boolean {
    return !!membership && this.#waiting.delete(membership);
  }

  clear(): void {
    this.#waiting.clear();
  }

  markEarlier(): void {
    for (const membership of this.#waiting.keys()) membership.markEarlier();
  }

  onLeft(): void {
    this.#departures++;
    this.#retrySoon();
  }

  retryIfDue(): void {
    if (!this.#isDue || !this.#canJoin()) return;
    this.#isDue = false;
    // A listener may release one of the others.
    for (const membership of [...this.#waiting.keys()]) if (this.#waiting.has(membership)) membership.reopen();
  }

  /** Rooms that are left together cause one attempt. */
  #retrySoon(): void {
    this.#isDue = this.#waiting.size > 0;
    if (this.#isDue) setTimeout(() => this.retryIfDue());
  }
}
