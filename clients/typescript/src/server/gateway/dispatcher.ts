// Calls the app's listeners in time slices, so that a slow one delays neither the connection's pings nor its reading.
import type { StreamEvent } from './frames.js';
import { Inbox } from './inbox.js';

/** How long listeners run before the event loop gets a turn. An app that keeps up rarely needs longer for a frame. */
const SLICE_MS = 10;
/** Limits the memory of events that cannot be merged. */
const MAX_EVENTS = 10_000;

export interface Recipient {
  deliver(event: StreamEvent): void;
}

export class Dispatcher {
  /** The streams that wait for their turn, in order. */
  readonly #backlogs = new Map<Recipient, { inbox: Inbox; after: (() => void)[] }>();
  /** What remains of the current turn, last step first. */
  #steps: (() => void)[] = [];
  #sliceEnd: number | undefined;

  /** Delivers an event now, or in the stream's next turn. Returns `false` if the stream has too many unread events. */
  emit(stream: Recipient, event: StreamEvent): boolean {
    if (this.#hasTime() && !this.#backlogs.size && !this.#steps.length) {
      stream.deliver(event);
      return true;
    }
    const backlog = this.#backlogs.get(stream) ?? { inbox: new Inbox(), after: [] };
    this.#backlogs.set(stream, backlog);
    backlog.inbox.add(event);
    return backlog.inbox.size <= MAX_EVENTS;
  }

  /** Calls `then` once the stream's earlier events are delivered. */
  afterEvents(stream: Recipient, then: () => void): void {
    const backlog = this.#backlogs.get(stream);
    if (backlog) backlog.after.push(then);
    else if (this.#steps.length) this.#steps.unshift(then);
    else then();
  }

  #hasTime(): boolean {
    if (this.#sliceEnd !== undefined) return performance.now() < this.#sliceEnd;
    this.#sliceEnd = performance.now() + SLICE_MS;
    setImmediate(() => this.#runSlice());
    return true;
  }

  #runSlice(): void {
    this.#sliceEnd = undefined;
    if (!this.#finishTurn()) return;
    for (const [stream, { inbox, after }] of this.#backlogs) {
      this.#backlogs.delete(stream);
      this.#steps = [...inbox.events().map((event) => () => stream.deliver(event)), ...after].reverse();
      if (!this.#finishTurn()) return;
    }
  }

  /** Returns `false` if the slice ends first. */
  #finishTurn(): boolean {
    while (this.#steps.length && this.#hasTime()) this.#steps.pop()?.();
    return !this.#steps.length;
  }
}
