// Sends API requests with the token that the operator has entered. The token is kept until the tab is closed.

const STORAGE_KEY = 'rollcall.token';
const REQUEST_TIMEOUT_MS = 5000;

/** The server rejected the token. */
export class AuthError extends Error {}

let token = sessionStorage.getItem(STORAGE_KEY) ?? '';

export const hasToken = () => token !== '';

/**
 * Stores a new token. An empty string clears it.
 * @param {string} text
 */
export function setToken(text) {
  token = text;
  if (text) sessionStorage.setItem(STORAGE_KEY, text);
  else sessionStorage.removeItem(STORAGE_KEY);
}

/**
 * Sends a request and returns the JSON response.
 * @param {string} path
 * @param {string} [method]
 * @returns {Promise<any>}
 */
export async function request(path, method = 'GET') {
  const sentToken = token;
  const response = await fetch(path, {
    method,
    headers: { Authorization: `Bearer ${sentToken}` },
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  });
  if (sentToken !== token) throw new DOMException('the token has changed', 'AbortError');
  if (response.status === 401) throw new AuthError('The token is invalid or has expired.');
  if (response.status === 403) throw new AuthError('Insufficient scope: the dashboard requires an admin token.');
  if (response.status === 204) return null;
  const body = await response.json();
  if (!response.ok) throw new Error(body.detail ?? `the server returned ${response.status}`);
  return body;
}
