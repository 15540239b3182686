// Sends the manual status until the server confirms it. It outlasts the session, so closing the client does not drop it.
import type { Connection } from './connection.js';
import { closed, RollcallError, toError } from './errors.js';
import type { MyStatus } from './presence.js';

/** How long a status is retried after `close()`. An attempt is shorter, to leave time for other nodes after a frozen one. */
const FLUSH_MAX_MS = 10_000;
const ATTEMPT_MAX_MS = 3_000;
const RETRY_MS = 1_000;
/** The first protocol version with `dismiss`. */
export const DISMISS_PROTOCOL = 10;

interface Pending {
  status: MyStatus;
  body: object;
  /** An unconfirmed `invisible` that it has replaced, and that is sent if this status is invalid. */
  fallback: Pending | undefined;
  resolve: (done: void | Promise<void>) => void;
  reject: (error: RollcallError) => void;
}

export class ManualStatus {
  value: MyStatus | null = null;
  #pending: Pending | undefined;
  /** The last status that the app has set. Retrying any other would overwrite it. */
  #newest: Pending | undefined;
  readonly #connection: Connection;
  readonly #onChange: (status: MyStatus) => void;

  constructor(connection: Connection, onChange: (status: MyStatus) => void) {
    this.#connection = connection;
    this.#onChange = onChange;
  }

  /** The status that waits for its confirmation. */
  get pending(): MyStatus | undefined {
    return this.#pending?.status;
  }

  set(status: MyStatus, body: object): Promise<void> {
    const earlier = this.#pending;
    const fallback = earlier?.status.status === 'invisible' ? earlier : earlier?.fallback;
    const done = new Promise<void>((resolve, reject) => {
      this.#pending = this.#newest = { status, body, fallback, resolve, reject };
    });
    if (earlier !== fallback) earlier?.resolve(done);
    if (status.status === 'invisible') this.#connection.hold();
    this.send();
    return done;
  }

  receive(status: MyStatus): void {
    // The server sends it on every connection.
    if (JSON.stringify(status) === JSON.stringify(this.value)) return;
    this.value = status;
    this.#onChange(status);
  }

  send(): void {
    const [pending, before] = [this.#pending, this.value];
    if (!pending || this.#connection.state !== 'connected') return;
    this.#connection.request({ type: 'status', ...this.#supported(pending.body) }, (response) => {
      // A later status has replaced this one.
      if (pending !== this.#pending) return;
      if (response.type === 'error' && response.after_ms !== null)
        return void setTimeout(() => this.send(), response.after_ms);
      this.#pending = response.type === 'error' ? pending.fallback : undefined;
      if (this.#pending) this.send();
      else this.#connection.release();
      if (response.type === 'error') return pending.reject(toError(response));
      // The `setting` frame may come later, and older servers send none.
      if (this.value === before) this.receive(pending.status);
      for (let each: Pending | undefined = pending; each; each = each.fallback) each.resolve();
    });
  }

  /** Continues over HTTP, which opens no session. It fetches no token, because the next one may be another user's. */
  flush(): void {
    const token = this.#connection.tokens.current;
    if (!token) return;
    const [newest, deadline] = [this.#newest, Date.now() + FLUSH_MAX_MS];
    let done: Promise<void> | undefined;
    for (let each = this.#pending; each; each = each.fallback) {
      const { body } = each;
      const send = () => this.#overHttp(body, newest, token, deadline);
      each.resolve((done = done?.catch(send) ?? send()));
      if (each.status.status === 'invisible') this.#connection.hiding = done.catch(() => {});
    }
    this.#pending = undefined;
  }

  onClosed(): void {
    for (let each = this.#pending; each; each = each.fallback) each.reject(closed());
    this.#pending = undefined;
    this.#connection.release();
  }

  #supported(body: object): object {
    return this.#connection.protocol < DISMISS_PROTOCOL ? { ...body, dismiss: undefined } : body;
  }

  async #overHttp(status: object, newest: Pending | undefined, token: string, deadline: number): Promise<void> {
    let cause;
    for (let failures = 0; Date.now() < deadline; failures++) {
      const put = (path: string, body: object) => {
        const abort = new AbortController();
        const timer = setTimeout(() => abort.abort(), Math.min(ATTEMPT_MAX_MS, deadline - Date.now()));
        return this.#connection
          .fetch(`/v1/users/me/${path}`, { method: 'PUT', body }, token, abort.signal, failures)
          .finally(() => clearTimeout(timer));
      };
      try {
        // A status would create a deleted user again. For such a user, a heartbeat fails with `revoked`.
        await put('sessions/deletion-check', {}).catch((error: unknown) => {
          if ((error as RollcallError).code !== 'unknown_session') throw error;
        });
        if (newest !== this.#newest) break;
        await put('status', this.#supported(status));
        return;
      } catch (error) {
        if (!['unreachable', 'unavailable', 'rate_limited'].includes((error as RollcallError).code)) throw error;
        cause = error;
      }
      await new Promise((resolve) => setTimeout(resolve, Math.min(RETRY_MS, deadline - Date.now())));
    }
    throw new RollcallError('closed', 'The client was closed, and its last status is not confirmed.', cause);
  }
}
