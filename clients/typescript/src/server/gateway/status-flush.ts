// Sends the manual status that a closed stream has left pending. It outlasts the session, so it must not be dropped.
import { isTransient, RollcallError } from '../errors.js';
import { sessionPath, userPath } from '../ids.js';
import { pause, retryDelay, type Transport } from '../transport.js';
import type { Outgoing, StreamFrame } from './frames.js';
import type { Request, RequestFrame } from './requests.js';
import type { StreamState } from './stream-state.js';

/** The longest wait in `close`. It covers a failover, and fits into the usual 30 s for a shutdown. */
export const CLOSE_MAX_MS = 10_000;
/** These leave time for other nodes after a frozen one. */
const ATTEMPT_MAX_MS = 3_000;
const RETRY_DELAY_MAX_MS = 1_000;
/** Closing many streams during an outage must not use up the process's sockets. */
const MAX_HTTP_REQUESTS = 64;

export class StatusFlush {
  readonly running = new Set<Promise<void>>();
  readonly #unsent = new Set<Outgoing>();
  readonly #replies = new Map<number, (isStored: boolean) => void>();
  /** Counts down, so that a new stream with the same ID does not take the reply for its own. */
  #lastId = 0;
  #httpRequests = 0;

  constructor(private readonly transport: Transport) {}

  /** Takes over the pending status of a stream that is about to close, if any. The result never rejects. */
  start(stream: StreamState): Promise<void> | undefined {
    const requests = stream.requests.takeStatuses();
    if (!requests.length) return;
    const done = this.#flush(stream, requests).finally(() => this.running.delete(done));
    this.running.add(done);
    return done;
  }

  /** These frames have to precede their streams' `close`. */
  next(): Outgoing | undefined {
    const [first] = this.#unsent;
    if (first) this.#unsent.delete(first);
    return first;
  }

  receive(frame: StreamFrame): void {
    if (frame.type === 'ok' || frame.type === 'error') this.#replies.get(frame.id ?? 0)?.(frame.type === 'ok');
  }

  onLost(): void {
    for (const finish of this.#replies.values()) finish(false);
  }

  /** Sends the newest status. If that fails, an earlier one takes its place. */
  async #flush(stream: StreamState, requests: Request[]): Promise<void> {
    const [{ order }, deadline] = [stream, AbortSignal.timeout(CLOSE_MAX_MS)];
    const hides = requests.some((request) => request.hides);
    if (hides) order.hiding++;
    for (const request of requests) {
      try {
        if (!order.isOutdated(request.number)) await this.#store(stream, request, deadline);
        request.settle();
      } catch (error) {
        request.settle(error as Error);
        this.transport.report(error);
      }
    }
    if (hides) order.hiding--;
    order.release(stream);
  }

  async #store(stream: StreamState, request: Request, deadline: AbortSignal): Promise<void> {
    const { order, phase, entry } = stream;
    // Opening the stream for this could create a session, and show the user online.
    if ((phase === 'open' || phase === 'opening') && order.acquire(stream)) {
      if (await this.#overStream(entry.stream, request.frame)) {
        order.onStored(request.number);
        return;
      }
      order.release(stream);
    }
    await this.#overHttp(stream, request, deadline);
  }

  #overStream(stream: number, frame: RequestFrame): Promise<boolean> {
    const id = --this.#lastId;
    const outgoing = { frame: { type: 'send', frames: [{ stream, frame: { ...frame, id } }] } };
    return new Promise((resolve) => {
      const finish = (isStored: boolean) => {
        clearTimeout(timer);
        this.#unsent.delete(outgoing);
        this.#replies.delete(id);
        resolve(isStored);
      };
      const timer = setTimeout(finish, ATTEMPT_MAX_MS, false);
      this.#unsent.add(outgoing);
      this.#replies.set(id, finish);
    });
  }

  async #overHttp(stream: StreamState, request: Request, signal: AbortSignal): Promise<void> {
    // The app's token callback may ignore the deadline.
    const expired = new Promise<boolean>((resolve) => (signal.onabort = () => resolve(false)));
    let [failures, cause]: [number, unknown] = [0, undefined];
    do {
      if (stream.order.isOutdated(request.number)) return;
      if (signal.aborted) break;
      if (this.#httpRequests >= MAX_HTTP_REQUESTS) continue;
      this.#httpRequests++;
      try {
        if (await Promise.race([this.#write(stream, request, signal), expired])) return;
      } catch (error) {
        if (!isTransient(error)) throw error;
        cause = error;
      } finally {
        this.#httpRequests--;
        stream.order.release(stream);
      }
    } while (await pause(Math.min(retryDelay(failures++, cause), RETRY_DELAY_MAX_MS), signal));
    const { user } = stream.entry;
    throw new RollcallError('closed', `The stream of ${user} was closed, and its last status is not confirmed.`, {
      cause,
    });
  }

  /** Returns `false` if another stream is sending a status. */
  async #write(stream: StreamState, { frame, number }: Request, signal: AbortSignal): Promise<boolean> {
    const [{ order }, { user }] = [stream, stream.entry];
    const options = { once: true, timeout: ATTEMPT_MAX_MS, signal };
    // A status would create a deleted user again. A heartbeat for an unknown session reveals the deletion.
    await this.transport.call('PUT', sessionPath(user, 'deletion-check'), options).catch((error: unknown) => {
      if (!(error instanceof RollcallError && error.code === 'unknown_session')) throw error;
      if (error.userDeleted) throw new RollcallError('revoked', `The status was not set, because ${user} was deleted.`);
    });
    if (order.isOutdated(number)) return true;
    if (signal.aborted || !order.acquire(stream)) return false;
    const [{ type, ...body }, path] = [frame, `${userPath(user)}/status`];
    if (type === 'status') await this.transport.call('PUT', path, { ...options, body });
    else await this.transport.call('DELETE', path, options);
    order.onStored(number);
    return true;
  }
}
