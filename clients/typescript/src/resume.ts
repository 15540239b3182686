// Stores the resume token while a page reloads. The token is removed as soon as a page runs, because browsers copy the session
// storage when they duplicate a tab. Two tabs would then take the same session from each other.
import { isPage } from './page.js';
import { offerToNextPage } from './prerender.js';
import { withStorage } from './storage.js';

const INPUT_KEY = 'rollcall.input';
const POLLING_KEY = 'rollcall.polling ';

/** What the next page needs to continue a session. */
export interface StoredSession {
  resume: string | null;
  rooms: string[];
  /** Whether the session may have `meta`. */
  hasMeta: boolean;
}

/** The page's open clients, and whether each has stored its session. A client continues the session of the same position. */
const clients = new Map<object, boolean>();

const keyAt = (position: number, name: string) => `rollcall.${name}${position > 0 ? String(position) : ''}`;

const positionOf = (client: object) => [...clients.keys()].filter((each) => !clients.get(each)).indexOf(client);

/** Returns the stored session and removes it. */
export function takeSession(client: object): StoredSession | undefined {
  if (isPage()) clients.set(client, false);
  const position = positionOf(client);
  const resume = take(keyAt(position, 'resume'));
  if (!resume) return undefined;
  return {
    resume,
    rooms: take(keyAt(position, 'rooms'))?.match(/.+/g) ?? [],
    hasMeta: !!take(keyAt(position, 'meta')),
  };
}

export function storeSession(client: object, session: StoredSession): void {
  const position = [...clients.set(client, true).keys()].indexOf(client);
  storeAt(position, session);
  offerToNextPage({ position, session });
}

/** Stores a session that the previous page has offered, if it is the one for this client. */
export function acceptSession(client: object, offer: unknown): boolean {
  const { position, session } = offer as { position: number; session: StoredSession };
  if (position !== positionOf(client)) return false;
  storeAt(position, session);
  return true;
}

function storeAt(position: number, { resume, rooms, hasMeta }: StoredSession): void {
  if (!resume) return;
  store(keyAt(position, 'rooms'), rooms.join('\n'));
  if (hasMeta) store(keyAt(position, 'meta'), 'true');
  // The next page may already be running, so this comes last.
  store(keyAt(position, 'resume'), resume);
}

export const releasePosition = (client: object) => clients.delete(client);

/** The time of the previous page's last input, and the time when that page ended. */
export const takeInput = () => take(INPUT_KEY)?.split(' ').map(Number) ?? [];
export const storeInput = (lastInput: number, end: number) => store(INPUT_KEY, [lastInput, end].join(' '));

/** Whether this tab has found that WebSockets to `server` are blocked. */
export function readPolling(server: string): boolean {
  const isPolling = !!take(POLLING_KEY + server);
  if (isPolling) storePolling(server, true);
  return isPolling;
}

export function storePolling(server: string, isPolling: boolean): void {
  if (isPolling) store(POLLING_KEY + server, 'true');
  else take(POLLING_KEY + server);
}

/** A resume token for the client to propose. Some runtimes have no secure source of randomness. */
export function newResumeToken(): string | undefined {
  const bytes = (globalThis as Partial<typeof globalThis>).crypto?.getRandomValues(new Uint8Array(16));
  return bytes && Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

function take(key: string): string | null | undefined {
  return withStorage(() => {
    const value = sessionStorage.getItem(key);
    sessionStorage.removeItem(key);
    return value;
  });
}

function store(key: string, value: string): void {
  withStorage(() => sessionStorage.setItem(key, value));
}
