// Acts at random as one user with three devices, and compares the server and the menus with a model after each step.
import { createHash } from 'node:crypto';
import type { Script } from 'node:vm';
import { expect, vi } from 'vitest';
import type { SettableStatus } from '../../src/index.js';
import type { WirePresence, WireScheduledStatus, WireSetting } from '../../src/protocol.js';
import { someone, type Server } from '../support/server.js';
import { Device } from './device.js';
import { AUTOMATIC, matches, Outage, type Choice } from './model.js';

const HOUR_MS = 3_600_000;
const STATUSES: SettableStatus[] = ['online', 'away', 'dnd', 'invisible', 'invisible'];
const WEIGHTS = {
  edit: 8,
  pick: 10,
  expire: 1,
  meeting: 3,
  cut: 4,
  silence: 5,
  suspend: 2,
  restore: 9,
  reload: 4,
  end: 2,
};
type Action = keyof typeof WEIGHTS;
const ACTIONS = Object.entries(WEIGHTS).flatMap(([action, weight]) => Array<Action>(weight).fill(action as Action));

const until = (check: () => unknown) => vi.waitFor(check, { timeout: 30_000, interval: 5 });

export class Walk {
  readonly trace: string[] = [];
  readonly #user = someone('ann');
  readonly #devices: Device[];
  readonly #outages = new Map<Device, Outage>();
  /** The devices whose session and login the backend has ended. */
  readonly #ended = new Set<Device>();
  #chosen = AUTOMATIC;
  #draws = 0;

  constructor(
    private readonly server: Server,
    app: Script,
    private readonly seed: string,
  ) {
    this.#devices = ['laptop', 'phone', 'tablet'].map((name) => {
      const getToken = () => {
        if ([...this.#ended].some((each) => each.name === name)) throw new Error('The login has ended.');
        return server.token(this.#user, { jti: this.#draws });
      };
      return new Device(name, app, { url: server.url, device: name, getToken, idleAfter: 0 });
    });
  }

  async run(steps: number): Promise<void> {
    try {
      await this.#settle();
      while (this.trace.length < steps) await this.#step();
    } finally {
      for (const device of this.#devices) device.close();
    }
  }

  async #step(): Promise<void> {
    const [action, device] = [this.#draw(ACTIONS), this.#draw(this.#devices)];
    if (!this.#isPossible(action, device)) return;
    const before = await this.#presence();
    this.trace.push(`${device.name} (${device.isSuspended ? 'suspended' : device.network.state}): ${action}`);
    await this.#actions[action](device);
    await this.#settle();
    await this.#checkChoice();
    if (this.#chosen.status === 'invisible') {
      await until(async () => expect((await this.#presence()).status, 'an invisible user').toBe('offline'));
      if (before.status === 'offline')
        expect((await this.#presence()).since, 'an invisible user was shown for a moment').toBe(before.since);
    }
    await until(() => this.#checkMenus());
  }

  #isPossible(action: Action, device: Device): boolean {
    const { state, session } = device.network;
    if (action === 'edit' || action === 'pick') return !device.isSuspended;
    if (action === 'cut' || action === 'silence' || action === 'expire') return device.isReachable;
    if (action === 'suspend') return !device.isSuspended && (state === 'up' || state === 'cut');
    if (action === 'end') return !!session && !this.#ended.has(device);
    return action !== 'restore' || !device.isReachable;
  }

  readonly #actions: Record<Action, (device: Device) => Promise<void> | void> = {
    edit: async (device) => {
      const before = await this.#dismissed();
      await this.#choose(device, undefined, true);
      if (device.isReachable) expect(await this.#dismissed(), 'a text has dismissed an entry').toEqual(before);
    },
    pick: (device) => this.#choose(device, this.#draw(STATUSES), this.#draw([true, false])),
    expire: async (device) => {
      const brief = { status: 'dnd', text: `brief ${String(this.trace.length)}` };
      const hasExpired = async () => matches(await this.#setting(), AUTOMATIC);
      await this.#call('PUT', 'status', { ...brief, expires_in_s: 1, dismiss: [] });
      this.#onChosen(brief);
      await until(async () =>
        expect(device.page.menu.state.mine?.text === brief.text || (await hasExpired())).toBe(true),
      );
      // The device misses the expiry.
      this.#lose(device).known.push(AUTOMATIC);
      device.network.cut();
      await until(async () => expect(await hasExpired()).toBe(true));
      this.#chosen = AUTOMATIC;
    },
    meeting: async () => {
      const id = this.#draw(['meeting', 'leave']);
      await this.#call('DELETE', `scheduled-statuses/${id}`);
      const entry = id === 'leave' ? { status: 'away', show_offline: true } : { status: 'dnd' };
      if (this.#draw([true, true, false]))
        await this.#call('PUT', `scheduled-statuses/${id}`, { ...entry, text: id, ends_at: Date.now() + HOUR_MS });
    },
    cut: async (device) => {
      const [{ session }, lapses] = [device.network, this.#draw([true, false])];
      this.#lose(device);
      device.network.cut(lapses);
      if (lapses) await until(async () => expect(await this.#sessions()).not.toContain(session));
    },
    silence: (device) => {
      this.#lose(device);
      device.network.state = this.#draw(['half-open', 'deaf'] as const);
    },
    suspend: async (device) => {
      this.#lose(device);
      device.isSuspended = true;
      await device.page.client.suspend();
    },
    restore: async (device) => {
      device.restore();
      await this.#release(device);
      if (this.#ended.has(device)) await this.#signInAgain(device);
    },
    reload: (device) => {
      const held = this.#outages.get(device)?.held;
      this.#outages.delete(device);
      this.#ended.delete(device);
      device.reload();
      // The menu has shown any other choice as unsaved.
      if (held?.turnsInvisible) this.#onChosen(held.choice);
    },
    end: async (device) => {
      this.#ended.add(device);
      // The server closes its side.
      if (device.network.state === 'deaf') device.network.state = 'half-open';
      await this.#call('DELETE', `sessions/${String(device.network.session)}`);
      if (device.isReachable) await this.#signInAgain(device);
    },
  };

  /** Saves a text, or picks a status. */
  async #choose(device: Device, picked: SettableStatus | undefined, hasText: boolean): Promise<void> {
    const { network, page } = device;
    const outage = this.#outages.get(device);
    const status = picked ?? outage?.held?.choice.status ?? page.menu.state.mine?.status ?? '';
    const choice = { status, text: hasText ? `text ${String(this.trace.length)}` : undefined };
    const { writes } = network;
    this.trace.push(`${String(this.trace.pop())} ${JSON.stringify(choice)}`);
    page.menu.open();
    if (choice.text) page.menu.edit({ text: choice.text, clearAfter: this.#draw(['kept', 'never', '240']) });
    // The brief status of `expire` must not pass its expiry on.
    const expiresAt = page.menu.state.mine?.expiresAt ?? Infinity;
    if (expiresAt < Date.now() + HOUR_MS) page.menu.edit({ clearAfter: 'never' });
    page.menu.save(picked);
    outage?.hold(choice);
    // The device cannot tell whether the server has received it.
    if (network.state !== 'cut') outage?.known.push(choice);
    await this.#settle();
    if (network.writes > writes || !outage) this.#onChosen(choice, device);
  }

  #onChosen(choice: Choice, origin?: Device): void {
    this.#chosen = choice;
    for (const [device, outage] of this.#outages) outage.isOutdated ||= device !== origin;
  }

  #lose(device: Device): Outage {
    const { status = '', text, expiresAt } = device.page.menu.state.mine ?? {};
    const outage = this.#outages.get(device) ?? new Outage({ status, text }, !!expiresAt);
    this.#outages.set(device, outage);
    return outage;
  }

  /** Checks what becomes of the choice that a returning device holds. */
  async #release(device: Device): Promise<void> {
    const outage = this.#outages.get(device);
    this.#outages.delete(device);
    await this.#settle();
    if (!outage?.held) return;
    const { choice, turnsInvisible, invisible } = outage.held;
    const { menu } = device.page;
    const isEnded = this.#ended.has(device);
    const outcome = isEnded && !turnsInvisible ? 'closed' : outage.outcome(this.#chosen);
    if (outcome === 'saved' || (outcome === 'either' && !menu.state.failure)) {
      this.#onChosen(choice);
      return;
    }
    if (invisible && !isEnded) this.#onChosen(invisible);
    await this.#checkChoice();
    expect(menu.state.failure?.error, 'the message for a lost choice').toBe(isEnded ? 'closed' : 'conflict');
    if (choice.text) expect(menu.state.failure?.input?.text, 'the rejected draft').toBe(choice.text);
    menu.open();
    menu.close();
  }

  async #signInAgain(device: Device): Promise<void> {
    await until(() =>
      expect(device.page.client.connectionState, 'a client whose session was ended').toBe('disconnected'),
    );
    this.#ended.delete(device);
    device.reload();
  }

  /** Waits until every device has done what it can. */
  async #settle(): Promise<void> {
    const check = () => {
      for (const device of this.#devices) {
        const { client, menu } = device.page;
        expect(device.network.isQuiet, `${device.name} waits for a response`).toBe(true);
        if (!device.isReachable) continue;
        const states = this.#ended.has(device) ? ['connected', 'disconnected'] : ['connected'];
        expect(states, device.name).toContain(client.connectionState);
        expect(typeof menu.state.write, `${device.name} is saving`).not.toBe('object');
        if (client.connectionState === 'connected') expect(menu.state.mine).not.toBeNull();
      }
    };
    await until(async () => {
      check();
      // A response may cause the next request.
      await new Promise(setImmediate);
      check();
    });
  }

  async #checkChoice(): Promise<void> {
    const { status, text } = await this.#setting();
    const expected = { status: this.#chosen.status, text: this.#chosen.text === undefined ? text : this.#chosen.text };
    expect({ status, text }, 'the manual status').toEqual(expected);
    expect(await this.#dismissed(), 'a choice has dismissed the leave').not.toContain('leave');
    this.#chosen = expected;
  }

  async #checkMenus(): Promise<void> {
    const [seen, setting] = await Promise.all([this.#presence(), this.#setting()]);
    for (const device of this.#devices) {
      const { mine, presence, write } = device.page.menu.state;
      if (device.isReachable) {
        const status = this.#chosen.status === 'invisible' ? 'invisible' : seen.status;
        expect([mine?.status, mine?.text, mine?.expiresAt], device.name).toEqual([
          setting.status,
          setting.text,
          setting.expires_at,
        ]);
        expect([presence?.status, presence?.text], `${device.name} shows what others see`).toEqual([status, seen.text]);
      } else if (device.isSuspended || device.network.state === 'cut') {
        // On a silent connection, a client needs seconds to notice.
        expect(presence?.stale ?? true, `${device.name} marks what may be outdated`).toBe(true);
      }
      if (this.#outages.get(device)?.held) expect(write, `${device.name} marks its choice as unsaved`).toBeDefined();
    }
  }

  #draw<T>(choices: readonly T[]): T {
    const hash = createHash('sha256').update(`${this.seed} ${String(this.#draws++)}`);
    return choices[hash.digest().readUInt32BE() % choices.length] as T;
  }

  #call(method: string, path: string, body?: object): Promise<unknown> {
    return this.server.call(method, `/v1/users/${this.#user}/${path}`, body);
  }

  async #presence(): Promise<WirePresence> {
    return (await this.#call('GET', 'presence')) as WirePresence;
  }

  async #setting(): Promise<WireSetting> {
    return ((await this.#call('GET', 'status')) as { setting: WireSetting }).setting;
  }

  async #sessions(): Promise<string[]> {
    const { sessions } = (await this.#call('GET', 'sessions')) as { sessions: { session: string }[] };
    return sessions.map(({ session }) => session);
  }

  async #dismissed(): Promise<string[]> {
    const response = (await this.#call('GET', 'scheduled-statuses')) as { scheduled_statuses: WireScheduledStatus[] };
    return response.scheduled_statuses.flatMap(({ id, dismissed }) => (dismissed ? id : []));
  }
}
