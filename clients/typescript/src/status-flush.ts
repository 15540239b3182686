// Sends the last status of a closed client over HTTP, which opens no session.
import type { Connection, HttpRequest } from './connection.js';
import { RollcallError } from './errors.js';

/** How long a status is retried after `close()`. An attempt is shorter, to leave time for other nodes after a frozen one. */
const FLUSH_MAX_MS = 10_000;
const ATTEMPT_MAX_MS = 3_000;
const RETRY_MS = 1_000;

export type StatusCall = (request: HttpRequest) => Promise<unknown>;

export const unconfirmed = (cause?: unknown) =>
  new RollcallError('closed', 'The client was closed, and its last status is not confirmed.', cause);

export class StatusFlush {
  readonly #deadline = Date.now() + FLUSH_MAX_MS;
  readonly #connection: Connection;
  /** No other is fetched, because the next one may be another user's. */
  readonly #token: string;

  constructor(connection: Connection, token: string) {
    this.#connection = connection;
    this.#token = token;
  }

  /** Repeats `write` until the deadline, while its errors are temporary. */
  async run(write: (call: StatusCall) => Promise<void>): Promise<void> {
    let cause;
    for (let failures = 0; this.#msLeft() > 0; failures++) {
      try {
        // A status would create a deleted user again. For such a user, a heartbeat fails with `revoked`.
        await this.#call('sessions/deletion-check', { method: 'PUT', body: {} }, failures).catch((error: unknown) => {
          if ((error as RollcallError).code !== 'unknown_session') throw error;
        });
        await write((request) => this.#call('status', request, failures));
        return;
      } catch (error) {
        if (!['unreachable', 'unavailable', 'rate_limited'].includes((error as RollcallError).code)) throw error;
        cause = error;
      }
      await new Promise((resolve) => setTimeout(resolve, Math.min(RETRY_MS, this.#msLeft())));
    }
    throw unconfirmed(cause);
  }

  #msLeft(): number {
    return this.#deadline - Date.now();
  }

  #call(path: string, request: HttpRequest, failures: number): Promise<unknown> {
    const abort = new AbortController();
    const timer = setTimeout(() => abort.abort(), Math.min(ATTEMPT_MAX_MS, this.#msLeft()));
    return this.#connection
      .fetch(`/v1/users/me/${path}`, request, this.#token, abort.signal, failures)
      .finally(() => clearTimeout(timer));
  }
}
