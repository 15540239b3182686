// Sends API requests with the operator's token, and explains failures. The token is kept until the tab is closed.

const STORAGE_KEY = 'rollcall.token';
/** A node responds within about a second even if its peers do not. */
const REQUEST_TIMEOUT_MS = 5000;

/** A failed request. The message is written for the operator. */
export class RequestError extends Error {
  /** @param {string} message @param {number} [status] The HTTP status, if the response came from Rollcall itself. */
  constructor(message, status) {
    super(message);
    this.status = status;
  }
}

/** @param {unknown} error @param {number} status */
export const hasStatus = (error, status) => error instanceof RequestError && error.status === status;

/** @param {unknown} error */
export const describe = (error) => (error instanceof Error ? error.message : String(error));

let token = sessionStorage.getItem(STORAGE_KEY) ?? '';
let session = new AbortController();

export const hasToken = () => token !== '';

/** Stores a token, or clears it if `text` is empty, and aborts the requests in flight. @param {string} text */
export function setToken(text) {
  session.abort();
  session = new AbortController();
  token = text;
  if (text) sessionStorage.setItem(STORAGE_KEY, text);
  else sessionStorage.removeItem(STORAGE_KEY);
}

/** Whether a request failed because the token was replaced. Its caller must show nothing. @param {unknown} error */
export const isAborted = (error) => error instanceof DOMException && error.name === 'AbortError';

/**
 * Sends a request and returns the JSON response.
 * @param {string} path
 * @param {string} [method]
 * @returns {Promise<unknown>}
 */
export async function request(path, method = 'GET') {
  const { signal } = session;
  const timeout = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const init = { method, headers: { Authorization: `Bearer ${token}` }, signal: AbortSignal.any([signal, timeout]) };
  let response, text;
  try {
    response = await fetch(path, init);
    text = await response.text();
  } catch {
    signal.throwIfAborted();
    throw new RequestError(
      timeout.aborted
        ? `${location.host} did not respond within ${String(REQUEST_TIMEOUT_MS / 1000)} s. The node may be overloaded or unreachable.`
        : `Cannot connect to ${location.host}. The node may be down, or your network may be offline.`,
    );
  }
  signal.throwIfAborted();
  if (response.status === 204) return null;
  const body = parseObject(text);
  if (response.ok && body) return body;
  if (typeof body?.detail === 'string') throw new RequestError(body.detail, response.status);
  throw new RequestError(describeProxyResponse(response.status));
}

/** @param {string} text */
function parseObject(text) {
  try {
    /** @type {unknown} */
    const value = JSON.parse(text);
    return typeof value === 'object' ? /** @type {Record<string, unknown> | null} */ (value) : null;
  } catch {
    return null;
  }
}

/** Explains a response that is not Rollcall's, such as the error page of a load balancer. @param {number} status */
function describeProxyResponse(status) {
  const cause = new Map([
    [502, 'cannot reach a Rollcall node'],
    [503, 'has no Rollcall node that is ready'],
    [504, 'timed out waiting for a Rollcall node'],
  ]).get(status);
  return cause
    ? `The proxy at ${location.host} ${cause} (HTTP ${String(status)}). Check that the nodes are running.`
    : `The response did not come from Rollcall (HTTP ${String(status)}). If a proxy requires a sign-in, reload the page.`;
}
