// Sends the manual status until the server confirms it. It outlasts the session, so closing the client does not drop it.
import type { Connection, Request } from './connection.js';
import { closed, toError, type RollcallError } from './errors.js';
import { toMyStatus, type MyStatus } from './presence.js';
import type { ResponseFrame, WireSetting } from './protocol.js';
import { readInvisible, storeInvisible } from './resume.js';
import { conflict, isEditWhileInvisible, isResultOf, isUnseen, type Seen } from './status-conflict.js';
import { StatusFlush, unconfirmed, type StatusCall } from './status-flush.js';

/** The first protocol version with `dismiss` and `settings_seen`. */
export const DISMISS_PROTOCOL = 10;

export interface StatusBody {
  status: string;
  text?: string | null | undefined;
  meta?: Record<string, unknown> | undefined;
  show_offline?: boolean;
  expires_in_s?: number | undefined;
  dismiss?: readonly string[] | undefined;
}

interface Pending {
  status: MyStatus;
  body: StatusBody;
  /** Unset if the write is sent in any case. */
  seen: Seen | undefined;
  /** Whether the tab's next page would send it. */
  isStored?: boolean;
  /** An unconfirmed `invisible` that it has replaced, and that is sent if this status fails. */
  fallback: Pending | undefined;
  resolve: (done: void | Promise<void>) => void;
  reject: (error: RollcallError) => void;
}

const turnsInvisible = (pending: Pending | undefined) => pending?.body.status === 'invisible' && !pending.seen;

export class ManualStatus {
  value: MyStatus | null = null;
  #pending: Pending | undefined;
  /** The last status that the app has set. Retrying any other would overwrite it. */
  #newest: Pending | undefined;
  /** The writes that were sent, and whose result the server has not reported. */
  #own: MyStatus[] = [];
  /** How often the server has reported the status on this connection. */
  #reports = 0;
  #retry: ReturnType<typeof setTimeout> | undefined;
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

  /** `isRestored`: an earlier page of this tab has turned the user invisible. */
  set(body: StatusBody, isRestored = false): Promise<void> {
    const { text, meta = {}, expires_in_s } = body;
    const expires_at = expires_in_s ? this.#connection.now() + expires_in_s * 1_000 : null;
    const status = toMyStatus({ ...body, text: text === '' ? null : (text ?? null), meta, expires_at });
    const earlier = this.#pending;
    const known = this.value && { last: this.value, own: [...this.#own] };
    const isEdit =
      !isRestored && !turnsInvisible(earlier) && known && isEditWhileInvisible(status, known, earlier?.status);
    const seen = known && (body.status !== 'invisible' || isEdit) ? known : undefined;
    const fallback = turnsInvisible(earlier) ? earlier : earlier?.fallback;
    const done = new Promise<void>((resolve, reject) => {
      this.#setPending((this.#newest = { status, body, seen, fallback, resolve, reject }));
    });
    if (earlier !== fallback) earlier?.resolve(done);
    if (body.status === 'invisible') this.#connection.hold();
    this.#send();
    return done;
  }

  receive(status: MyStatus): void {
    const [wasWaiting, pending] = [!this.#reports++, this.#pending];
    // Writes are applied in order.
    this.#own.splice(0, wasWaiting ? Infinity : this.#own.findIndex((write) => isResultOf(status, write)) + 1);
    this.#update(status);
    // A listener may have sent another status.
    if (wasWaiting && pending?.seen && pending === this.#pending && !this.#connection.legacy) this.#send();
  }

  onConnected(): void {
    this.#reports = 0;
    this.#send();
  }

  /** Whether an `invisible` has to be sent before a session opens. It may be from an earlier page of this tab. */
  prepareHiding(): boolean {
    const stored = this.#pending ? undefined : readInvisible(this.#connection.subject());
    if (stored)
      this.set({ ...stored, status: 'invisible' }, true).catch((error: unknown) => this.#reportRestored(error));
    // The app may have set its status before the user was known.
    else if (this.#pending) this.#setPending(this.#pending);
    return turnsInvisible(this.#pending);
  }

  /** The request for that `invisible`, unless the app has replaced it. */
  hidingRequest(): Request | undefined {
    return this.#pending && turnsInvisible(this.#pending) ? this.#toRequest(this.#pending) : undefined;
  }

  /** While the page was in the back/forward cache, a later one may have sent its `invisible`. */
  onPageRestored(): void {
    const pending = this.#pending;
    if (!pending?.isStored || readInvisible(this.#connection.subject())) return;
    this.#setPending(undefined);
    this.#connection.release();
    for (let each: Pending | undefined = pending; each; each = each.fallback) each.resolve();
  }

  onUserChanged(): void {
    this.value = null;
    this.#own = [];
    if (this.#pending) this.#pending.seen = undefined;
  }

  /** Continues over HTTP. */
  flush(): void {
    const token = this.#connection.tokens.current;
    if (!token) return;
    const [newest, subject] = [this.#newest, this.#connection.subject()];
    const flush = new StatusFlush(this.#connection, token);
    const write = async (pending: Pending, call: StatusCall) => {
      if (pending.seen && newest === this.#newest) {
        const { setting } = (await call({})) as { setting: WireSetting };
        if (isUnseen(toMyStatus(setting), pending.seen, this.#connection.now())) throw conflict();
      }
      if (newest !== this.#newest) throw unconfirmed();
      await call({ method: 'PUT', body: this.#toSend(pending) });
      if (newest === this.#newest) storeInvisible(subject, undefined);
    };
    let done: Promise<void> | undefined;
    for (let each = this.#pending; each; each = each.fallback) {
      const pending = each;
      const send = () => flush.run((call) => write(pending, call));
      each.resolve((done = done?.catch(send) ?? send()));
      if (turnsInvisible(each)) this.#connection.hiding = done.catch(() => {});
    }
    this.#pending = undefined;
  }

  /** A stored `invisible` stays, for the user's next connection in this tab. */
  onClosed(): void {
    for (let each = this.#pending; each; each = each.fallback) each.reject(closed());
    this.#pending = undefined;
    clearTimeout(this.#retry);
    this.#connection.release();
  }

  #setPending(pending: Pending | undefined): void {
    this.#pending = pending;
    const isStored = storeInvisible(this.#connection.subject(), turnsInvisible(pending) ? pending?.body : undefined);
    if (pending) pending.isStored = isStored;
  }

  #update(status: MyStatus): void {
    // The server sends it on every connection.
    if (JSON.stringify(status) === JSON.stringify(this.value)) return;
    this.value = status;
    this.#onChange(status);
  }

  #send(): void {
    const [pending, connection] = [this.#pending, this.#connection];
    clearTimeout(this.#retry);
    if (!pending || connection.state !== 'connected') return;
    // Older servers do not report the status.
    if (pending.seen && this.value && !connection.legacy) {
      if (!this.#reports) return;
      if (isUnseen(this.value, pending.seen, connection.now())) return this.#fail(pending, conflict());
    }
    const { frame, done } = this.#toRequest(pending);
    // A stalled link may deliver the write after a newer choice. The server then has it retried, and so compared again.
    const isChecked = pending.seen && this.#reports && connection.protocol >= DISMISS_PROTOCOL;
    connection.request(isChecked ? { ...frame, settings_seen: this.#reports } : frame, done);
  }

  #toRequest(pending: Pending): Request {
    const before = this.value;
    const done = (response: ResponseFrame) => {
      if (response.type === 'error' && response.after_ms === null)
        this.#own = this.#own.filter((write) => write !== pending.status);
      // A later status has replaced this one.
      if (pending !== this.#pending) return;
      if (response.type === 'error') {
        if (response.after_ms === null) this.#fail(pending, toError(response));
        else this.#retry = setTimeout(() => this.#send(), response.after_ms);
        return;
      }
      this.#setPending(undefined);
      this.#connection.release();
      // A write that changes nothing is not reported.
      if (this.value && !this.value.expiresAt && isResultOf(this.value, pending.status)) this.#own = [];
      // The `setting` frame may come later, and older servers send none.
      if (this.value === before) this.#update(pending.status);
      for (let each: Pending | undefined = pending; each; each = each.fallback) each.resolve();
    };
    return { frame: { type: 'status', ...this.#toSend(pending) }, done };
  }

  /** Returns the body for this server, and records that the write may take effect. */
  #toSend({ status, body, seen }: Pending): StatusBody {
    for (const writes of [this.#own, seen?.own]) if (!writes?.includes(status)) writes?.push(status);
    return this.#connection.protocol < DISMISS_PROTOCOL ? { ...body, dismiss: undefined } : body;
  }

  #fail(pending: Pending, error: RollcallError): void {
    this.#setPending(pending.fallback);
    if (pending.fallback) this.#send();
    else this.#connection.release();
    pending.reject(error);
  }

  /** No call is waiting for the `invisible` of an earlier page. */
  #reportRestored(error: unknown): void {
    if ((error as RollcallError).code !== 'closed') this.#connection.report(error as RollcallError);
  }
}
