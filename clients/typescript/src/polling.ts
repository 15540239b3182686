// A connection over long polling that behaves like a WebSocket. Frames are numbered, so any request can be repeated.
import { endpointUrl } from './address.js';
import { requestJson, type JsonRequest, type TransportOptions, type WebSocketLike } from './transport.js';

/** The shortest wait of a poll. */
const WAIT_MIN_MS = 500;
/** How much longer than its wait a request may take. It doubles with each failure. */
const SLACK_MS = 4_000;
/** The pauses before a failed request is repeated. After the last, the connection is lost. */
const RETRIES_MS = [0, 250, 500, 1_000];
/** The limits of one send. Browsers complete at most 64 KiB after a page has closed, and a character has up to 3 bytes. */
const BATCH_MAX_FRAMES = 256;
const BATCH_MAX_CHARACTERS = 20_000;
/** Spreads the clients that a server has told to retry at the same time. */
const RETRY_SPREAD_MS = 4_000;

export interface Handshake {
  base: string;
  query: Record<string, string>;
  token: string;
  /** The resume token that a new session gets. */
  proposedResume?: string | undefined;
}

interface Opened {
  connection: string;
  code: string;
  detail: string;
  banned: boolean;
}

export class PollingSocket implements WebSocketLike {
  onmessage: ((event: { data: string }) => void) | undefined;
  onclose: (() => void) | undefined;
  onerror: unknown;

  readonly #options: TransportOptions;
  readonly #base: string;
  /** The secret of the connection, while the server has it. */
  #connection: string | undefined;
  /** The frames after the number `#accepted`. */
  readonly #unsent: string[] = [];
  #accepted = 0;
  /** Identifies the loop that sends. */
  #sender: object | undefined;
  #closeCode: number | undefined;
  /** Aborts the request that waits for the server. */
  #waiting = new AbortController();

  /** `pollMs` is how long an idle poll takes, and so how often the server shows that it is alive. */
  constructor(options: TransportOptions, handshake: Handshake, pollMs: number) {
    this.#options = options;
    this.#base = handshake.base;
    const { resume, ...query } = handshake.query;
    const body = JSON.stringify({ resume, proposed_resume: handshake.proposedResume });
    const headers = { authorization: `Bearer ${handshake.token}`, 'content-type': 'application/json' };
    const url = endpointUrl('http', this.#base, '/v1/poll', query);
    void this.#open(url, { body, headers, timeoutMs: 2 * SLACK_MS, abort: this.#waiting }, pollMs);
  }

  send(text: string): void {
    if (this.#closeCode) return;
    this.#unsent.push(text);
    if (this.#sender) return;
    const sender = (this.#sender = {});
    // Frames of the same task share a request.
    void Promise.resolve().then(() => this.#send(sender));
  }

  /** The request starts at once, because the page may be closing. It repeats the frames that are in flight. */
  close(code = 1_000): void {
    if (this.#closeCode) return;
    this.#closeCode = code;
    this.#waiting.abort();
    void this.#send((this.#sender = {}));
  }

  async #open(url: string, request: JsonRequest, pollMs: number): Promise<void> {
    const { body, retryAfterS } = await requestJson<Opened>(this.#options, url, request);
    // A connection that is never polled opens no session.
    if (this.#closeCode) return;
    this.#connection = body.connection;
    if (body.connection) return this.#receive(pollMs);
    const after_ms = retryAfterS ? retryAfterS * 1_000 + Math.random() * RETRY_SPREAD_MS : null;
    if (body.code && body.detail) this.#emit({ ...body, type: 'error', id: null, after_ms });
    this.#onLost();
  }

  async #receive(pollMs: number): Promise<void> {
    for (let after = 0, failures = 0, waitMs = pollMs; !this.#closeCode;) {
      const began = Date.now();
      const { status, body } = await this.#post<{ frames: object[]; close: number | null }>('/v1/poll/receive', {
        body: JSON.stringify({ connection: this.#connection, after, wait_ms: waitMs }),
        timeoutMs: waitMs + SLACK_MS * 2 ** failures,
        isLarge: true,
        abort: (this.#waiting = new AbortController()),
      });
      if (!body.frames) {
        // A proxy may have cut the poll short.
        waitMs = WAIT_MIN_MS;
        if (await this.#mayRetry(status, failures++)) continue;
        this.#onLost();
        return;
      }
      failures = 0;
      after += body.frames.length;
      for (const frame of body.frames) this.#emit(frame);
      if (body.close) {
        this.#onLost();
        return;
      }
      if (body.frames.length) continue;
      // A browser has six connections to a host. If more tabs poll, their requests queue, and must wait less to stay in time.
      waitMs = Math.max(WAIT_MIN_MS, pollMs - Math.max(0, Date.now() - began - waitMs));
      // The response shows that the server is alive, which saves a ping.
      if (after) this.#emit({ type: 'pong', id: null });
    }
  }

  async #send(sender: object): Promise<void> {
    for (let failures = 0; this.#sender === sender && this.#connection;) {
      let size = 0;
      const fits = (frame: string, at: number) => (size += frame.length + 1) < BATCH_MAX_CHARACTERS || !at;
      const frames = this.#unsent.slice(0, BATCH_MAX_FRAMES).filter(fits);
      const close = frames.length === this.#unsent.length ? this.#closeCode : undefined;
      if (!frames.length && !close) break;
      const head = JSON.stringify({ connection: this.#connection, after: this.#accepted, close });
      // The server finds the sender of a large body at its start.
      const text = `${head.slice(0, -1)},"frames":[${frames.join()}]}`;
      const { status, body } = await this.#post<{ accepted: number }>('/v1/poll/send', {
        body: text,
        timeoutMs: SLACK_MS * 2 ** failures,
        keepalive: !!close && size < BATCH_MAX_CHARACTERS,
      });
      if (this.#sender !== sender) return;
      if (body.accepted === undefined) {
        if (await this.#mayRetry(status, failures++)) continue;
        this.#onLost();
        return;
      }
      if (close) return;
      failures = 0;
      this.#unsent.splice(0, body.accepted - this.#accepted);
      this.#accepted = body.accepted;
    }
    if (this.#sender === sender) this.#sender = undefined;
  }

  #post<T>(path: string, request: JsonRequest) {
    return requestJson<T>(this.#options, endpointUrl('http', this.#base, path, {}), request);
  }

  async #mayRetry(status: number, failures: number): Promise<boolean> {
    if (status === 404) this.#connection = undefined;
    const pauseMs = RETRIES_MS[failures];
    if (pauseMs === undefined || (status >= 400 && status < 500 && status !== 408)) return false;
    // A hidden tab would delay a timer.
    if (pauseMs) await new Promise((resolve) => setTimeout(resolve, pauseMs));
    return true;
  }

  #emit(frame: object): void {
    if (!this.#closeCode) this.onmessage?.({ data: JSON.stringify(frame) });
  }

  #onLost(): void {
    if (!this.#closeCode) this.onclose?.();
  }
}
