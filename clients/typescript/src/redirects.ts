// Keeps the token from following a redirect in React Native, whose `fetch` and Android `WebSocket` cannot be told not to.
// A request without the token goes first, and its response shows whether the path redirects.
import { RollcallError } from './errors.js';
import type { FetchLike, WebSocketLike } from './transport.js';

type WebSocketClass = new (url: string, protocols: string[]) => WebSocketLike;

/** scripts/bundle.js replaces `navigator.product` with a constant, which leaves the checks out of the browser's bundle. */
interface Runtime {
  navigator?: { product?: string };
  WebSocket?: WebSocketClass;
}

/** The runtime's `fetch`, which follows no redirect with a token. */
export const runtimeFetch = (): FetchLike =>
  (globalThis as Runtime).navigator?.product === 'ReactNative' ? checkedFetch : globalThis.fetch;

/** The same for its `WebSocket`, if it has one. */
export const runtimeWebSocket = (): WebSocketClass | undefined =>
  (globalThis as Runtime).navigator?.product === 'ReactNative' ? CheckedSocket : (globalThis as Runtime).WebSocket;

/** The query can have a resume token. */
const withoutQuery = (url: string) => url.replace(/\?.*/, '');

function rejectRedirected(url: string, response: Response): Response {
  const final = withoutQuery(response.url || url);
  // The platform may change the case of the host and of percent escapes.
  if (final.toLowerCase() === withoutQuery(url).toLowerCase()) return response;
  throw new RollcallError('unreachable', `The server redirects to ${final}. Set the url option to the final URL.`);
}

async function checkPath(url: string, signal: AbortSignal): Promise<void> {
  rejectRedirected(url, await fetch(withoutQuery(url), { method: 'OPTIONS', signal }));
}

async function checkedFetch(url: string, init: Parameters<FetchLike>[1]): Promise<Response> {
  if (init.headers.authorization) await checkPath(url, init.signal);
  return rejectRedirected(url, await fetch(url, init));
}

class CheckedSocket implements WebSocketLike {
  onopen: (() => void) | undefined;
  onmessage: ((event: MessageEvent) => void) | undefined;
  onclose: (() => void) | undefined;
  onerror: (() => void) | undefined;

  #socket: WebSocket | undefined;
  readonly #check = new AbortController();

  constructor(url: string, protocols: string[]) {
    checkPath(url.replace(/^ws/, 'http'), this.#check.signal)
      .then(() => this.#open(url, protocols))
      .catch(() => this.onerror?.());
  }

  send(text: string): void {
    this.#socket?.send(text);
  }

  close(code?: number): void {
    this.#check.abort();
    this.#socket?.close(code);
  }

  #open(url: string, protocols: string[]): void {
    if (this.#check.signal.aborted) return;
    const socket = (this.#socket = new WebSocket(url, protocols));
    socket.onopen = () => this.onopen?.();
    socket.onmessage = (event) => this.onmessage?.(event);
    socket.onclose = () => this.onclose?.();
    socket.onerror = () => this.onerror?.();
  }
}
