// HTTP sessions, and holding one open with heartbeats.
import { RollcallError } from './errors.js';
import { sessionPath, userPath } from './ids.js';
import type { Heartbeat, OpenedSession, OpenSession, Session, Sessions as SessionList } from './schemas.js';
import { pause, retryDelay, type Transport } from './transport.js';

export class Sessions {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** The user's live sessions, oldest first. */
  async list(user: string): Promise<Session[]> {
    return (await this.#transport.call<SessionList>('GET', `${userPath(user)}/sessions`)).sessions;
  }

  /** Opens a session. It needs a heartbeat every `heartbeat_ms`; `hold` sends those. */
  async open(user: string, options: OpenSession = {}): Promise<OpenedSession> {
    return this.#transport.call('POST', `${userPath(user)}/sessions`, { body: options });
  }

  /** Extends a session, and optionally changes it. Fails with `unknown_session` if it has ended. */
  async heartbeat(user: string, session: string, changes: Heartbeat = {}): Promise<void> {
    await this.#transport.call('PUT', sessionPath(user, session), { body: changes });
  }

  /** Ends a session. If it belongs to a WebSocket, the server closes that. */
  async end(user: string, session: string): Promise<void> {
    await this.#transport.call('DELETE', sessionPath(user, session));
  }

  /**
   * Keeps a session open while `block` runs, and returns its result. If the session cannot be opened, `block` does not run.
   * Later failures go to `onError`, and a session that has ended early is opened again, unless the user was deleted.
   */
  async hold<T>(user: string, options: OpenSession, block: () => T | Promise<T>): Promise<T> {
    const stop = new AbortController();
    const held = this.#keepAlive(user, options, await this.open(user, options), stop.signal);
    try {
      return await block();
    } finally {
      stop.abort();
      await held;
    }
  }

  /** Sends heartbeats until the signal aborts, and then ends the session. It never rejects. */
  async #keepAlive(user: string, options: OpenSession, opened: OpenedSession, signal: AbortSignal): Promise<void> {
    let failures = 0;
    let delay = opened.heartbeat_ms;
    while (await pause(delay, signal)) {
      try {
        if (!(await this.#extend(user, opened.session, signal))) opened = await this.open(user, options);
        failures = 0;
        delay = opened.heartbeat_ms;
      } catch (error) {
        if (signal.aborted) break;
        this.#transport.report(error);
        if (error instanceof RollcallError && error.userDeleted) return;
        delay = retryDelay(failures++, error);
      }
    }
    // If this fails, the session expires on its own.
    await this.end(user, opened.session).catch((error: unknown) => this.#transport.report(error));
  }

  /** Sends one heartbeat. Returns whether the session is still live. Throws if the user was deleted. */
  async #extend(user: string, session: string, signal: AbortSignal): Promise<boolean> {
    try {
      await this.#transport.call('PUT', sessionPath(user, session), { once: true, signal });
      return true;
    } catch (error) {
      if (error instanceof RollcallError && error.code === 'unknown_session' && !error.userDeleted) return false;
      throw error;
    }
  }
}
