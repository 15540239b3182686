// The calls for who can see a user's last-seen time and devices.
import { userPath } from './ids.js';
import type { Privacy } from './schemas.js';
import type { Transport } from './transport.js';

export class PrivacySettings {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  async get(user: string): Promise<Privacy> {
    return this.#transport.call('GET', `${userPath(user)}/privacy`);
  }

  /** Changes the given settings, and returns both. An omitted one stays unchanged. */
  async set(user: string, { last_seen, devices }: Partial<Privacy>): Promise<Privacy> {
    return this.#transport.call('PUT', `${userPath(user)}/privacy`, { body: { last_seen, devices } });
  }
}
