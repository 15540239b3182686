// Reads and writes profiles. The server does not push them, so the watched ones are fetched in batches and cached.
import { backoff, type Connection, type HttpRequest } from './connection.js';
import { closed, type RollcallError } from './errors.js';
import { overHttp } from './http.js';
import { add, call, type Listener } from './listeners.js';

/** The server's limit for one query. */
const QUERY_MAX_USERS = 500;
/** How often watched profiles are fetched again, and the others dropped. Names rarely change. */
const REFRESH_MS = 5 * 60_000;

/** Durable data about a user. It is empty if the user has none or is not visible. */
export interface Profile {
  readonly user: string;
  readonly name: string | null;
  readonly meta: Readonly<Record<string, unknown>>;
}

export class Profiles {
  readonly cache = new Map<string, Profile>();
  readonly #watched = new Map<string, Set<Listener<Profile | undefined>>>();
  /** The users to fetch next. */
  readonly #due = new Set<string>();
  readonly #connection: Connection;
  readonly #onChange: () => void;
  #me = '';
  /** Incremented when the client closes. The next user may be another one, so earlier requests are void. */
  #generation = 0;
  #isLoading = false;
  #failures = 0;
  #retry: ReturnType<typeof setTimeout> | undefined;
  #refresh: ReturnType<typeof setTimeout> | undefined;

  constructor(connection: Connection, onChange: () => void) {
    this.#connection = connection;
    this.#onChange = onChange;
  }

  watch(user: string, listener: Listener<Profile | undefined>): () => void {
    // A user without a name may have signed in or become visible since.
    if (!this.cache.get(user)?.name) this.#request([user]);
    return add(this.#watched, user, listener);
  }

  async query(users: readonly string[]): Promise<Profile[]> {
    const all = [];
    for (let at = 0; at < users.length; at += QUERY_MAX_USERS) {
      const body = { users: users.slice(at, at + QUERY_MAX_USERS) };
      const response = await this.#send('/v1/profiles/query', { method: 'POST', body });
      all.push(...(response as { profiles: Profile[] }).profiles);
    }
    return all;
  }

  async write(request: HttpRequest): Promise<void> {
    await this.#send('/v1/users/me/profile', request);
    this.#request([this.#me]);
  }

  onConnected(user: string): void {
    this.#me = user;
    this.#request([]);
  }

  onClosed(): void {
    this.#generation++;
    clearTimeout(this.#retry);
    this.#retry = undefined;
    this.#expire();
  }

  onUserChanged(): void {
    this.cache.clear();
    for (const listeners of [...this.#watched.values()]) call(listeners, undefined);
  }

  async #send(path: string, request: HttpRequest): Promise<unknown> {
    const generation = this.#generation;
    const check = () => {
      if (generation !== this.#generation || this.#connection.state === 'disconnected') throw closed();
    };
    check();
    const response = await overHttp(this.#connection, 'profiles', (send) => {
      check();
      return send(path, request);
    });
    check();
    return response;
  }

  #expire(): void {
    clearTimeout(this.#refresh);
    this.#refresh = undefined;
    this.#request([...this.cache.keys()]);
  }

  #request(users: string[]): void {
    for (const user of users) this.#due.add(user);
    queueMicrotask(() => void this.#loadDue());
  }

  async #loadDue(): Promise<void> {
    if (this.#isLoading || this.#retry || !this.#due.size || this.#connection.state !== 'connected') return;
    this.#refresh ??= setTimeout(() => this.#expire(), REFRESH_MS);
    const generation = this.#generation;
    const users: string[] = [];
    for (const user of this.#due) {
      this.#due.delete(user);
      if (!this.#watched.has(user)) this.cache.delete(user);
      else if (users.push(user) === QUERY_MAX_USERS) break;
    }
    this.#isLoading = true;
    try {
      await this.#load(users);
      this.#failures = 0;
    } catch (error) {
      this.#request(users);
      if (generation !== this.#generation) return;
      this.#retry = setTimeout(() => {
        this.#retry = undefined;
        this.#request([]);
      }, backoff(this.#failures++));
      this.#connection.report(error as RollcallError);
    } finally {
      this.#isLoading = false;
      this.#request([]);
    }
  }

  async #load(users: string[]): Promise<void> {
    try {
      const isNew = (profile: Profile) => JSON.stringify(profile) !== JSON.stringify(this.cache.get(profile.user));
      const changed = (await this.query(users)).filter(isNew);
      for (const profile of changed) this.cache.set(profile.user, profile);
      this.#onChange();
      for (const profile of changed) call(this.#watched.get(profile.user), profile);
    } catch (error) {
      if ((error as RollcallError).code !== 'invalid_request') throw error;
      if (users.length === 1) {
        this.#connection.report(error as RollcallError);
        return;
      }
      // One invalid ID fails the whole query. Bisect the list to isolate it.
      await this.#load(users.slice(0, users.length >> 1));
      await this.#load(users.slice(users.length >> 1));
    }
  }
}
