// Counts the handles on a room or group. Handles outlive `close()`, but end if the client then connects as another user.

/** One handle's share in a room or group. */
export interface Lease {
  /** `false` once the client has another user. */
  isValid(): boolean;
  /** Whether the client has not been closed since the handle was created. */
  isRecent(): boolean;
  release(): void;
}

export class Leases {
  count = 0;
  #recent = 0;
  /** Incremented each time the client is closed. */
  #generation = 0;
  #firstValid = 0;

  add(onRelease: () => void): Lease {
    const generation = this.#generation;
    const isRecent = () => generation === this.#generation;
    this.count++;
    this.#recent++;
    return {
      isValid: () => generation >= this.#firstValid,
      isRecent,
      release: () => {
        this.count--;
        if (isRecent()) this.#recent--;
        onRelease();
      },
    };
  }

  onClosed(): void {
    this.#generation++;
    this.#recent = 0;
  }

  /** Invalidates the leases from before the client was last closed. */
  onUserChanged(): void {
    this.#firstValid = this.#generation;
    this.count = this.#recent;
  }
}
