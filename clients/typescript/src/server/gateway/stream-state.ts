// One stream's requests, and what the server has confirmed, from which a reopened stream is restored.
// One request is in flight at a time, so that a retry never overtakes a later request.
import { call, type Listener } from '../../listeners.js';
import { RollcallError } from '../errors.js';
import { withChanges } from '../held-session.js';
import { chunks } from '../ids.js';
import type { Activity, Heartbeat } from '../schemas.js';
import { retryDelay } from '../transport.js';
import { checkedCopy, frameError, isRetryable, MAX_ENTRIES, type StreamEvent, type StreamFrame } from './frames.js';

/** Limits the memory that one user can take up, such as during an outage. */
const MAX_REQUESTS = 100;

type Join = { type: 'join'; room: string } & Partial<Record<'state' | 'listed', unknown>>;
export type RequestFrame =
  | ({ type: 'activity'; state?: Activity | undefined } & Omit<Heartbeat, 'activity'>)
  | { type: 'watch' | 'unwatch'; users: string[] }
  | { type: 'follow' | 'unfollow'; group: string }
  | Join
  | { type: 'state' | 'leave'; room: string; state?: object }
  | { type: 'status' | 'clear_status' };

export class Deferred {
  resolve!: () => void;
  reject!: (error: Error) => void;
  readonly promise = new Promise<void>((resolve, reject) => {
    this.resolve = resolve;
    this.reject = reject;
  });
}

export interface StreamOwner {
  /** The stream has to be opened, or has a request to send. */
  schedule(stream: StreamState): void;
  restored(stream: StreamState): void;
  close(stream: StreamState, grace: boolean): Promise<void>;
  report(error: Error): void;
}

export class StreamState {
  phase: 'waiting' | 'opening' | 'open' | 'closed' = 'waiting';
  /** Whether the session may lack its values. Sending them is a durable write, which a resume must not cost. */
  lacksValues = false;
  readonly opened = new Deferred();
  readonly listeners = new Map<'event' | 'close', Set<Listener<unknown>>>();

  /** Those without `done` restore the stream, and come first. */
  #requests: { frame: RequestFrame; done?: Deferred }[] = [];
  #lastId = 0;
  #inFlight = false;
  #failures = 0;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #values: Heartbeat = {};
  readonly #users = new Set<string>();
  readonly #groups = new Set<string>();
  readonly #rooms = new Map<string, Join>();

  constructor(
    readonly entry: { stream: number; user: string; activity?: Activity | undefined },
    /** Whether there may be a session that an early `synced` would end. */
    public hasSession: boolean,
    readonly owner: StreamOwner,
  ) {
    // The app need not await it: the `close` event has the same error.
    this.opened.promise.catch(() => {});
  }

  async request(given: RequestFrame): Promise<void> {
    if (this.phase === 'closed') throw closed();
    const frame = checkedCopy(given);
    const last = this.#requests.length > 1 ? this.#requests.at(-1) : undefined;
    if (frame.type === 'state' && last?.frame.type === 'state' && last.frame.room === frame.room) {
      last.frame = frame;
      return last.done?.promise;
    }
    if (this.#requests.filter(({ done }) => done).length >= MAX_REQUESTS)
      throw new RollcallError('limit_exceeded', 'The stream has too many pending calls. Await the earlier ones.');
    const done = new Deferred();
    if (this.#requests.push({ frame, done }) === 1 && this.phase === 'open') this.owner.schedule(this);
    return done.promise;
  }

  /** Returns the stream's entry for the next `open` frame, or for the next `send` frame once it is open. */
  take(): object {
    if (this.phase !== 'open') {
      this.phase = 'opening';
      return this.entry;
    }
    this.#inFlight = true;
    const frame = this.#requests[0]?.frame;
    const required = frame?.type === 'activity' && { state: this.entry.activity ?? 'active' };
    return { stream: this.entry.stream, frame: { ...required, ...frame, id: ++this.#lastId } };
  }

  onOpened(isNew: boolean): void {
    this.phase = 'open';
    this.hasSession = true;
    this.lacksValues = (this.lacksValues || isNew) && Object.keys(this.#values).length > 0;
    const frames: RequestFrame[] = this.lacksValues ? [{ type: 'activity', ...this.#values }] : [];
    frames.push(...this.#rooms.values());
    for (const users of chunks([...this.#users], MAX_ENTRIES)) frames.push({ type: 'watch', users });
    for (const group of this.#groups) frames.push({ type: 'follow', group });
    this.#requests = [...frames.map((frame) => ({ frame })), ...this.#requests.filter(({ done }) => done)];
    this.#advance();
    this.opened.resolve();
    this.#emit({ type: 'reset' });
  }

  /** The stream has to be opened again. */
  onInterrupted(): void {
    const { phase } = this;
    clearTimeout(this.#timer);
    this.phase = 'waiting';
    this.#inFlight = false;
    if (phase === 'open') this.#emit({ type: 'stale' });
  }

  retry(error?: Error): void {
    if (this.phase === 'closed') return;
    this.#timer = setTimeout(() => this.owner.schedule(this), retryDelay(this.#failures++, error));
  }

  /** Returns whether the app listens for the end. */
  onClosed(error?: Error): boolean {
    clearTimeout(this.#timer);
    if (this.phase !== 'open') this.opened.reject(error ?? closed());
    this.phase = 'closed';
    for (const { done } of this.#requests.splice(0)) done?.reject(error ?? closed());
    return call(this.listeners.get('close'), error);
  }

  receive(frame: StreamFrame): void {
    // Such a frame is for an earlier stream with this ID.
    if (this.phase !== 'open') return;
    const isResponse = this.#inFlight && 'id' in frame && frame.id === this.#lastId;
    if (frame.type === 'error') {
      // The server cannot name the ID of a frame that it cannot parse.
      if (isResponse || (this.#inFlight && frame.code === 'invalid_request')) this.#finish(frameError(frame));
      else this.owner.report(frameError(frame));
      return;
    }
    if ('id' in frame) this.#failures = 0;
    if (isResponse && !('more' in frame && frame.more)) this.#finish();
    if (frame.type !== 'ok') this.#emit(frame);
  }

  #finish(error?: RollcallError): void {
    this.#inFlight = false;
    if (error && isRetryable(error)) return this.retry(error);
    const request = this.#requests.shift();
    if (!request) return;
    this.#advance();
    if (!error) {
      this.#remember(request.frame);
      request.done?.resolve();
    } else if (request.done) request.done.reject(error);
    else this.#onRestoreFailed(request.frame, error);
  }

  #advance(): void {
    const [next] = this.#requests;
    if (next) this.owner.schedule(this);
    if (!next || next.done) this.owner.restored(this);
  }

  #remember(frame: RequestFrame): void {
    if (frame.type === 'activity') {
      this.entry.activity = frame.state ?? this.entry.activity;
      this.#values = withChanges(this.#values, frame);
      this.lacksValues = false;
    } else if (frame.type === 'watch') for (const user of frame.users) this.#users.add(user);
    else if (frame.type === 'unwatch') for (const user of frame.users) this.#users.delete(user);
    else if (frame.type === 'follow') this.#groups.add(frame.group);
    else if (frame.type === 'unfollow') this.#groups.delete(frame.group);
    else if (frame.type === 'join') this.#rooms.set(frame.room, frame);
    else if (frame.type === 'leave') this.#rooms.delete(frame.room);
    else if (frame.type === 'state') Object.assign(this.#rooms.get(frame.room) ?? {}, { state: frame.state });
  }

  #onRestoreFailed(frame: RequestFrame, error: Error): void {
    this.owner.report(error);
    if (frame.type === 'join') this.#emit({ type: 'removed', room: frame.room });
    if (frame.type === 'follow') this.#emit({ type: 'unfollowed', group: frame.group });
  }

  #emit(event: StreamEvent): void {
    if (event.type === 'removed') this.#rooms.delete(event.room);
    if (event.type === 'unfollowed') this.#groups.delete(event.group);
    call(this.listeners.get('event'), event);
  }
}

const closed = () => new RollcallError('closed', 'The stream is closed. Open a new one.');
