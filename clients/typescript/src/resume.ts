// Stores the resume token while a page reloads. The token is removed as soon as a page runs, because browsers copy the session
// storage when they duplicate a tab. Two tabs would then take the same session from each other.

const KEY = 'rollcall.resume';

/** The token that this page stored last. */
let stored: string | null = null;

/** Returns the stored token and removes it. */
export function takeResume(): string | null {
  try {
    const token = sessionStorage.getItem(KEY);
    sessionStorage.removeItem(KEY);
    return token;
  } catch {
    // There is no storage, or the page may not use it.
    return null;
  }
}

/** Like `takeResume`, but returns only a token that another page stored while this one was in the back/forward cache. */
export function takeNewerResume(): string | null {
  const token = takeResume();
  return token === stored ? null : token;
}

export function storeResume(token: string | null): void {
  try {
    if (token) sessionStorage.setItem(KEY, (stored = token));
  } catch {
    // The next page opens a new session.
  }
}
