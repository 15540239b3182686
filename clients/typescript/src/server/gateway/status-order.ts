// Makes a user's newest manual status win across their streams, whose requests the server executes in any order.
import type { Requests } from './requests.js';

export class StatusOrder {
  /** The streams that share it, including closed ones whose status is being flushed. */
  streams = 0;
  /** The flushes with an `invisible`, which the user's other streams wait for. */
  hiding = 0;
  /** The requests of the streams that have set `invisible`, until they close. */
  hiders: Set<Requests> | undefined;
  #chosen = 0;
  #stored = 0;
  #writer: object | undefined;
  readonly #waiting = new Set<() => void>();

  nextNumber(): number {
    return ++this.#chosen;
  }

  /** Only a stored status outdates earlier ones, because a pending one may be invalid. */
  isOutdated(number: number): boolean {
    return number < this.#stored;
  }

  /** Whether an `invisible` that was set before this call is pending on any stream. */
  followsInvisible(number: number): boolean {
    return [...(this.hiders ?? [])].some(({ hiding }) =>
      hiding.some((each) => each < number && !this.isOutdated(each)),
    );
  }

  onStored(number: number): void {
    this.#stored = Math.max(this.#stored, number);
  }

  /** Returns whether the stream may send a status. Only one at a time may. */
  acquire(stream: object): boolean {
    return (this.#writer ??= stream) === stream;
  }

  release(stream: object): void {
    if (this.#writer === stream) this.#writer = undefined;
    this.wake();
  }

  wake(): void {
    for (const wake of this.#waiting) queueMicrotask(wake);
    this.#waiting.clear();
  }

  afterRelease(wake: () => void): void {
    this.#waiting.add(wake);
  }
}
