// Keeps a session in step with its page: input, freezing, the back/forward cache, and the handover to the next document.
import type { Activity } from './activity.js';
import type { Connection } from './connection.js';
import type { SessionMeta } from './meta.js';
import type { PageEvents } from './page.js';
import { isPrerendering, whenActivated } from './prerender.js';
import { acceptSession, releasePosition, storeSession, takeSession, type StoredSession } from './resume.js';
import type { Rooms } from './rooms.js';
import type { ManualStatus } from './status.js';

export interface SessionParts {
  readonly connection: Connection;
  readonly activity: Activity;
  readonly meta: SessionMeta;
  readonly rooms: Rooms;
  readonly status: ManualStatus;
}

export interface PageSessionOwner {
  /** The page has entered the back/forward cache. */
  cached(): void;
  /** The page is shown, so the connection may be restored. */
  shown(): void;
}

export class PageSession implements PageEvents {
  /** Set from when the page enters the back/forward cache until the client has connected or closed. */
  wasCached = false;
  /** The previous document's session, until the client has connected. It may be that of the next user. */
  #handover: StoredSession | undefined;
  readonly #parts: SessionParts;
  readonly #owner: PageSessionOwner;

  constructor(parts: SessionParts, owner: PageSessionOwner) {
    this.#parts = parts;
    this.#owner = owner;
  }

  /** `signal` is aborted when the client is closed. */
  onOpened(signal: AbortSignal): void {
    const { connection, activity } = this.#parts;
    this.#take(!connection.resume);
    activity.clock.start();
    if (!isPrerendering()) return;
    connection.activation = whenActivated((offer) => acceptSession(this, offer), signal).then(() => {
      if (!signal.aborted) this.stored();
    });
  }

  onClosed(): void {
    releasePosition(this);
  }

  onUserChanged(): void {
    if (this.#handover) this.#continue(this.#handover, true);
  }

  dropHandover(): void {
    this.#handover = undefined;
  }

  input(): void {
    this.#parts.activity.onInput();
  }

  visibility(): void {
    const { activity } = this.#parts;
    activity.clock.onVisibilityChange();
    activity.sync();
  }

  freeze(isFrozen: boolean): void {
    if (isFrozen) this.#parts.rooms.flush();
    this.#parts.activity.setFrozen(isFrozen);
  }

  wake(): void {
    this.#parts.connection.wake();
  }

  online(): void {
    this.#parts.connection.onNetworkChanged();
  }

  hide(isCached: boolean): void {
    const { connection, activity, meta, rooms } = this.#parts;
    rooms.flush();
    rooms.leaveInherited();
    const hasMeta = meta.isSet();
    storeSession(this, {
      resume: connection.handoverToken(),
      rooms: [...rooms.ids(), ...rooms.inherited.keys()],
      hasMeta,
    });
    if (hasMeta) meta.invalidate();
    activity.clock.onPageHide();
    if (!isCached) return connection.onPageClosed();
    // The next page of the site may resume the session and change its activity.
    activity.invalidate();
    connection.suspend();
    this.#owner.cached();
  }

  stored(): void {
    this.#take(this.#parts.connection.state !== 'connected');
  }

  show(): void {
    if (this.wasCached) {
      // The user may have signed out on another page.
      this.#parts.connection.tokens.discard();
      this.#parts.status.dropSettled(true);
    }
    this.stored();
    this.#parts.activity.clock.onPageShow();
    this.#owner.shown();
  }

  #take(shouldResume: boolean): void {
    const stored = takeSession(this);
    if (!stored) return;
    if (shouldResume) this.#handover = stored;
    this.#continue(stored, shouldResume);
  }

  #continue(stored: StoredSession, shouldResume: boolean): void {
    const { connection, meta, rooms } = this.#parts;
    if (shouldResume) connection.resume = stored.resume;
    rooms.inherit(stored.rooms);
    rooms.expireInherited();
    if (stored.hasMeta) meta.resend();
  }
}
