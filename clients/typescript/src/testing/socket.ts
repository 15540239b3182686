// An in-memory WebSocket to a test server.
import type { WebSocketLike } from '../connection.js';
import type { ServerFrame } from '../protocol.js';
import { Handler } from './handler.js';
import type { Store } from './store.js';
import { Rejection } from './validation.js';

const CLOSE_NORMAL = 1000;

/** Runs `task` after the current call. Fake timers can replace `queueMicrotask`, but not promises. */
export const defer = (task: () => void): void => void Promise.resolve().then(task);

export class Socket implements WebSocketLike {
  onmessage: ((event: { data: string }) => void) | undefined;
  onclose: (() => void) | undefined;
  onerror: unknown;

  readonly #query: URLSearchParams;
  #handler: Handler | undefined;
  #isClosed = false;

  constructor(url: string) {
    this.#query = new URL(url).searchParams;
  }

  /** Completes the handshake. */
  accept(store: Store): void {
    if (this.#handler || this.#isClosed) return;
    const push = (frame: ServerFrame) => {
      this.onmessage?.({ data: JSON.stringify(frame) });
      if (frame.type === 'goodbye') this.drop();
    };
    if (store.account.wasRevoked(this.#query.get('previous')))
      return push({ type: 'goodbye', reason: 'revoked', reconnect: false, after_ms: null });
    try {
      this.#handler = new Handler(store, this.#query, push);
    } catch (error) {
      if (!(error instanceof Rejection)) throw error;
      push({ type: 'error', id: null, code: error.code, detail: error.message, after_ms: null });
      return this.drop();
    }
    this.#handler.welcome();
  }

  /** Ends the connection. By default, its session lasts for the grace period. */
  drop(endsSession = false): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#handler?.onClosed(endsSession);
    this.onclose?.();
  }

  send(text: string): void {
    defer(() => {
      if (!this.#isClosed) this.#handler?.receive(text);
    });
  }

  close(code = CLOSE_NORMAL): void {
    defer(() => this.drop(code === CLOSE_NORMAL));
  }
}
