// Sends API requests with the token that the operator has entered. The token is kept until the tab is closed.

const KEPT_AS = 'rollcall.token';
const ANSWER_WITHIN_MS = 5000;

/** The server rejected the token. */
export class Refused extends Error {}

let token = sessionStorage.getItem(KEPT_AS) ?? '';

export const hasToken = () => token !== '';

/**
 * Stores a new token. An empty string clears it.
 * @param {string} text
 */
export function setToken(text) {
  token = text;
  if (text) sessionStorage.setItem(KEPT_AS, text);
  else sessionStorage.removeItem(KEPT_AS);
}

/**
 * Sends a request and returns the JSON response.
 * @param {string} path
 * @param {string} [method]
 * @returns {Promise<any>}
 */
export async function ask(path, method = 'GET') {
  const asked = token;
  const answer = await fetch(path, {
    method,
    headers: { Authorization: `Bearer ${asked}` },
    signal: AbortSignal.timeout(ANSWER_WITHIN_MS),
  });
  if (asked !== token) throw new DOMException('the token has changed', 'AbortError');
  if (answer.status === 401) throw new Refused('The token is invalid or has expired.');
  if (answer.status === 403) throw new Refused('Insufficient scope: the dashboard requires an admin token.');
  if (answer.status === 204) return null;
  const body = await answer.json();
  if (!answer.ok) throw new Error(body.detail ?? `the server returned ${answer.status}`);
  return body;
}
