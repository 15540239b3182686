// Decides when a gateway leaves a node that keeps rejecting its requests, and where it goes.

/** The first check waits out a leader election. The interval then doubles. */
const INTERVAL_FIRST_MS = 1_000;
const INTERVAL_MAX_MS = 300_000;
/** The shortest stay after a move, which reopens every stream. */
const STAY_MIN_MS = 30_000;

export class Relocation {
  #rejectedAt = -Infinity;
  #interval = 0;
  #dueAt = 0;
  #isChecking = false;

  /** Call it for each `unavailable`. Returns the URL to move to, if any. `admits` tells whether a node has room. */
  async onRejected(
    own: string,
    urls: readonly string[],
    admits: (url: string) => Promise<boolean>,
  ): Promise<string | undefined> {
    if (!this.#isDue()) return;
    const others = urls.filter((url) => url !== own);
    this.#isChecking = true;
    try {
      // If this node has room, the cause is a partition, and every node would respond alike.
      if (!others.length || (await admits(own))) return;
      for (const url of others) {
        if (!(await admits(url))) continue;
        this.#interval = Math.max(this.#interval, STAY_MIN_MS);
        this.#dueAt = performance.now() + this.#interval;
        return url;
      }
    } finally {
      this.#isChecking = false;
    }
  }

  #isDue(): boolean {
    const now = performance.now();
    const isFirst = now - this.#rejectedAt > INTERVAL_MAX_MS;
    this.#rejectedAt = now;
    if (!isFirst && (now < this.#dueAt || this.#isChecking)) return false;
    this.#interval = isFirst ? INTERVAL_FIRST_MS : Math.min(2 * this.#interval, INTERVAL_MAX_MS);
    this.#dueAt = now + this.#interval;
    return !isFirst;
  }
}
