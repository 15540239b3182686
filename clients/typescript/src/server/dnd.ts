// The calls for snoozes and quiet hours.
import { userPath } from './ids.js';
import { wholeNumber } from './resources.js';
import type { Dnd, DndSchedule } from './schemas.js';
import type { Transport } from './transport.js';

export class DoNotDisturb {
  readonly #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Whether a snooze or quiet hours are active, and the schedule. */
  async get(user: string): Promise<Dnd> {
    return this.#transport.call('GET', `${userPath(user)}/dnd`);
  }

  /** Turns do not disturb on for `expiresIn` seconds, at most a year. It replaces an earlier snooze. */
  async snooze(user: string, expiresIn: number): Promise<Dnd> {
    return this.#transport.call('PUT', `${userPath(user)}/dnd/snooze`, {
      body: { expires_in_s: wholeNumber(expiresIn, 'expiresIn') },
    });
  }

  /** Replaces the weekly quiet hours. */
  async setSchedule(user: string, schedule: DndSchedule): Promise<Dnd> {
    return this.#transport.call('PUT', `${userPath(user)}/dnd/schedule`, { body: schedule });
  }

  /** Deletes the quiet hours. */
  async deleteSchedule(user: string): Promise<Dnd> {
    return this.#transport.call('DELETE', `${userPath(user)}/dnd/schedule`);
  }

  /** Ends the snooze and the periods that are running. The next period applies again. */
  async end(user: string): Promise<Dnd> {
    return this.#transport.call('DELETE', `${userPath(user)}/dnd`);
  }
}
