// HTTP sessions.
import { HeldSession } from './held-session.js';
import { sessionPath, userPath } from './ids.js';
import type { Heartbeat, OpenedSession, OpenSession, Session, Sessions as SessionList } from './schemas.js';
import type { Transport } from './transport.js';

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
   * Later failures go to `onError`. A session that ends early is opened again, unless the user was deleted or banned.
   */
  async hold<T>(user: string, options: OpenSession, block: (session: HeldSession) => T | Promise<T>): Promise<T> {
    const session = new HeldSession(this.#transport, user, options, await this.open(user, options));
    try {
      return await block(session);
    } finally {
      await session.end();
    }
  }
}
