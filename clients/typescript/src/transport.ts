// What the client needs of the runtime to reach a server.
import { runtimeFetch } from './redirects.js';

/** The part of `WebSocket` that this client uses. */
export interface WebSocketLike {
  onmessage: unknown;
  onclose: unknown;
  onerror: unknown;
  onopen?: unknown;
  send(text: string): void;
  close(code?: number): void;
}

/** The part of `fetch` that this client uses. */
export type FetchLike = (
  url: string,
  init: {
    method: string;
    headers: Record<string, string>;
    body: string | null;
    signal: AbortSignal;
    redirect?: 'manual';
    keepalive?: boolean;
  },
) => Promise<{ ok: boolean; status: number; headers?: unknown; json(): Promise<unknown> }>;

export const TRANSPORTS: unknown[] = ['auto', 'websocket', 'polling'];

export interface TransportOptions {
  /** `auto` uses a WebSocket, and falls back to long polling on a network that blocks it. Default: `auto`. */
  transport?: 'auto' | 'websocket' | 'polling' | undefined;
  /** The `WebSocket` implementation, such as the class from the `ws` package. Default: the global `WebSocket`. */
  WebSocket?: new (url: string, protocols: string[]) => WebSocketLike;
  /** Sends the HTTP requests, such as those for profiles. Default: the global `fetch`. */
  fetch?: FetchLike;
}

export interface JsonResponse<T> {
  /** 0 without a response. */
  status: number;
  /** It is empty unless it is JSON. */
  body: Partial<T>;
  retryAfterS?: number;
}

export interface JsonRequest {
  /** Without one, the method is GET. */
  body?: string;
  headers?: Record<string, string>;
  timeoutMs: number;
  /** Whether the timeout ends with the response's headers, because its body may take long on a slow link. */
  isLarge?: boolean;
  abort?: AbortController;
  keepalive?: boolean;
}

/** Sends a request. It never rejects. */
export async function requestJson<T>(
  { fetch: send = runtimeFetch() }: TransportOptions,
  url: string,
  { body, headers = {}, timeoutMs, isLarge, abort = new AbortController(), keepalive = false }: JsonRequest,
): Promise<JsonResponse<T>> {
  const timer = setTimeout(() => abort.abort(), timeoutMs);
  let status = 0;
  try {
    const init = { method: body ? 'POST' : 'GET', headers, body: body ?? null, signal: abort.signal, keepalive };
    // A redirect's target must not get the secrets.
    const response = await send(url, { ...init, redirect: 'manual' });
    if (isLarge) clearTimeout(timer);
    status = response.status;
    const retryAfterS = Number((response.headers as Headers | undefined)?.get('retry-after'));
    return { status, body: { ...((await response.json()) as Partial<T>) }, retryAfterS };
  } catch {
    return { status, body: {} };
  } finally {
    clearTimeout(timer);
  }
}
