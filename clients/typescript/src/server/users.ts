// The calls about a user as a whole: visibility, bans, token revocation, imports, exports and deletion.
import { toArray, userId, userPath } from './ids.js';
import { wholeNumber, type ViewerOptions } from './resources.js';
import type { Ban, BannedUser, Bans, UserExport, Visibility } from './schemas.js';
import type { Transport } from './transport.js';

export interface RevocationOptions {
  /** The seconds for which old tokens are rejected. Default: forever. */
  keepFor?: number | undefined;
  /** The cutoff for `iat`, at most 300 s ahead. A number is in Unix milliseconds. Default: the next full second. */
  issuedBefore?: Date | number | undefined;
}

export class Users {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Whether the viewer may see the user, and why. */
  async visibility(user: string, viewer: string, { groups }: ViewerOptions = {}): Promise<Visibility> {
    const path = `${userPath(user)}/visibility/${encodeURIComponent(userId(viewer))}`;
    return this.#transport.call('GET', path, { query: { groups: groups && toArray(groups, 'groups').join() } });
  }

  /** Disconnects the user and locks them out, for `expiresIn` seconds or until `unban`. Their data stays. */
  async ban(user: string, { expiresIn }: { expiresIn?: number | undefined } = {}): Promise<Ban> {
    const body = { expires_in_s: wholeNumber(expiresIn, 'expiresIn') };
    return this.#transport.call('PUT', `${userPath(user)}/ban`, { body });
  }

  async getBan(user: string): Promise<Ban> {
    return this.#transport.call('GET', `${userPath(user)}/ban`);
  }

  /** The banned users, sorted by ID. */
  async *listBans(): AsyncGenerator<BannedUser> {
    for await (const page of this.#transport.pages<Bans>('/bans')) yield* page.bans;
  }

  async unban(user: string): Promise<void> {
    await this.#transport.call('DELETE', `${userPath(user)}/ban`);
  }

  /** Disconnects the user, and rejects the tokens that were issued so far. Newer tokens work. */
  async revokeTokens(user: string, { keepFor, issuedBefore }: RevocationOptions = {}): Promise<void> {
    const body = {
      keep_s: wholeNumber(keepFor, 'keepFor'),
      issued_before: wholeNumber(issuedBefore?.valueOf(), 'issuedBefore', 'milliseconds'),
    };
    await this.#transport.call('POST', `${userPath(user)}/revoke-tokens`, { body });
  }

  /** Imports a last-seen time, unless the user ever had a session. A number is in Unix milliseconds. */
  async setLastSeen(user: string, at: Date | number): Promise<void> {
    const body = { at: wholeNumber(at.valueOf(), 'at', 'milliseconds') };
    await this.#transport.call('PUT', `${userPath(user)}/last-seen`, { body });
  }

  /** Everything that is stored for the user, including private data. */
  async export(user: string): Promise<UserExport> {
    return this.#transport.call('GET', `${userPath(user)}/export`);
  }

  /**
   * Revokes the user's tokens, ends their sessions and mutual contacts, and deletes their data. `revoke: false` keeps the
   * tokens valid, for tests.
   */
  async delete(user: string, { revoke = true }: { revoke?: boolean } = {}): Promise<void> {
    await this.#transport.call('DELETE', userPath(user), { query: revoke ? {} : { revoke: 'false' } });
  }
}
