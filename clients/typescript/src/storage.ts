// Guards the use of a page's session and local storage.
import { isPage } from './page.js';

/** Does nothing outside a page: Node.js has storages too, which all clients of the process would share. */
export function withStorage<T>(use: () => T): T | undefined {
  try {
    return isPage() ? use() : undefined;
  } catch {
    // There is no storage, it is full, or the page may not use it.
    return undefined;
  }
}
