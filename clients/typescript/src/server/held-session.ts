// Keeps one HTTP session alive, and opens it again with its latest values if it ends early.
import { RollcallError } from './errors.js';
import { sessionPath, userPath } from './ids.js';
import type { Heartbeat, OpenedSession, OpenSession } from './schemas.js';
import { pause, retryDelay, type Request, type Transport } from './transport.js';

/** Applies changes as the server does. */
export function withChanges<T extends Heartbeat>(values: T, { activity, status, text, meta }: Heartbeat): T {
  return { ...values, ...(activity && { activity }), ...(status && { status, text }), ...(meta && { meta }) };
}

/** Copies what will be sent later, so that the caller can go on modifying it. */
const copy = <T>(value: T) => JSON.parse(JSON.stringify(value)) as T;

/** The handle that `sessions.hold` passes to its block. */
export class HeldSession {
  readonly #transport: Transport;
  readonly #user: string;
  readonly #stop = new AbortController();
  readonly #finished: Promise<void>;
  #values: OpenSession;
  #opened: OpenedSession;
  /** The error after which the session must not be opened again. */
  #endedBy: RollcallError | undefined;
  /** Requests run one at a time, so that only one of them reopens the session. */
  #queue = Promise.resolve();

  constructor(transport: Transport, user: string, values: OpenSession, opened: OpenedSession) {
    this.#transport = transport;
    this.#user = user;
    this.#values = copy(values);
    this.#opened = opened;
    this.#finished = this.#keepAlive();
  }

  /** Whether the session has ended because its user was deleted. */
  get userDeleted(): boolean {
    return this.#endedBy?.userDeleted ?? false;
  }

  /** Whether the session has ended because its user was banned. */
  get banned(): boolean {
    return this.#endedBy?.banned ?? false;
  }

  /** Changes the session. Omitted fields stay, but `status` also replaces `text`. After the end, it does nothing. */
  async update(changes: Heartbeat): Promise<void> {
    await this.#enqueue({ body: copy(changes) });
  }

  /** Ends the session before the block does. It never rejects. */
  end(): Promise<void> {
    this.#stop.abort();
    return this.#finished;
  }

  async #keepAlive(): Promise<void> {
    const { signal } = this.#stop;
    let failures = 0;
    let delay = this.#opened.heartbeat_ms;
    while (await pause(delay, signal)) {
      try {
        await this.#enqueue({ once: true, signal });
        failures = 0;
        delay = this.#opened.heartbeat_ms;
      } catch (error) {
        if (signal.aborted) break;
        this.#transport.report(error);
        delay = retryDelay(failures++, error);
      }
    }
    await this.#queue;
    if (this.#endedBy) return;
    // If this fails, the session expires on its own.
    await this.#transport
      .call('DELETE', sessionPath(this.#user, this.#opened.session))
      .catch((error: unknown) => this.#transport.report(error));
  }

  #enqueue(request: Request): Promise<void> {
    const done = this.#queue.then(() => this.#heartbeat(request));
    this.#queue = done.catch(() => {});
    return done;
  }

  async #heartbeat(request: Request): Promise<void> {
    if (this.#stop.signal.aborted) return;
    try {
      await this.#extendOrReopen(request);
    } catch (error) {
      if (!(error instanceof RollcallError && (error.userDeleted || error.banned))) throw error;
      this.#endedBy = error;
      this.#stop.abort();
      this.#transport.report(error);
    }
  }

  async #extendOrReopen(request: Request): Promise<void> {
    const values = withChanges(this.#values, request.body ?? {});
    try {
      await this.#transport.call('PUT', sessionPath(this.#user, this.#opened.session), request);
    } catch (error) {
      if (!(error instanceof RollcallError && error.code === 'unknown_session') || error.userDeleted) throw error;
      this.#opened = await this.#transport.call('POST', `${userPath(this.#user)}/sessions`, { body: values });
    }
    this.#values = values;
  }
}
