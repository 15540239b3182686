// Tests how the client detects a node that does not respond, and what it shows meanwhile.
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { connected, pass, soon } from '../support/client.js';
import { Mock, presence } from '../support/mock.js';

const GRACE_MS = 15_000;
const url = ['http://one.test', 'http://two.test'];
let server: Mock;

beforeEach(() => {
  vi.useFakeTimers();
  // The longest waits, and one.test first.
  vi.spyOn(Math, 'random').mockReturnValue(0.989);
  server = new Mock();
  server.contacts.set('bob', presence('bob', { status: 'online', version: 5 }));
  server.users.set('dan', presence('dan', { status: 'online', version: 3 }));
});
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  vi.unstubAllGlobals();
});

test('a client on a frozen node resumes on another within the grace period, also while it sends', async () => {
  const { rollcall, events } = await connected(server, { url });
  const room = rollcall.room('chat');
  await soon();
  const { resume } = server;
  server.frozen.add('one.test');
  // A third of the grace period is left for the server.
  for (let ms = 0; ms < GRACE_MS * 0.7; ms += 100) {
    room.set({ ms });
    await pass(100);
  }
  expect(events.connection).toEqual(['connected', 'reconnecting', 'connected']);
  expect([server.session.url.host, server.session.url.searchParams.get('resume')]).toEqual(['two.test', resume]);
});

test('presences are stale without a connection, until the server confirms each', async () => {
  const { rollcall, events } = await connected(server);
  const listener = vi.fn();
  rollcall.watch('dan', listener);
  await soon();
  const stale = () => [rollcall.friends()[0]?.stale, rollcall.presence('dan')?.stale];
  server.session.end();
  expect(stale()).toEqual([true, true]);
  expect(events.friends.at(-1)).toMatchObject([{ status: 'online', version: 5, stale: true }]);
  server.latency = 1_000;
  await pass(5_000);
  expect(stale()).toEqual([true, true]);
  await pass(1_000);
  expect(stale()).toEqual([false, true]);
  await pass(1_000);
  expect(stale()).toEqual([false, false]);
  expect(listener.mock.calls.flat()).toMatchObject([{ stale: false }, { stale: true }, { stale: false }]);
  rollcall.close();
  expect(stale()).toEqual([true, true]);
});

test('a listener may close the client when presences become stale', async () => {
  const { rollcall, events } = await connected(server);
  rollcall.on('friends', () => rollcall.close());
  server.session.end();
  expect(events.connection).toEqual(['connected', 'disconnected']);
  expect(vi.getTimerCount()).toBe(0);
});

test('a handshake with a frozen node is given up soon', async () => {
  server.frozen.add('one.test');
  const { rollcall } = await connected(server, { url });
  await pass(6_500);
  expect(rollcall.connectionState).toBe('connected');
});

test('a handshake gets more time once all URLs have timed out', async () => {
  server.frozen.add('one.test');
  await connected(server);
  await pass(25_000);
  expect(server.sessions.map(({ closed }) => closed)).toEqual([3008, undefined]);
});

test.each([1, 2])(
  'a client with %i URLs outlasts a hold, and then leaves a frozen node as soon as before',
  async (count) => {
    server.hold = 58_000;
    const { rollcall } = await connected(server, { url: url.slice(0, count) });
    await pass(100_000);
    expect([rollcall.connectionState, server.sessions.length]).toEqual(['connected', count + 2]);
    server.session.end();
    await pass(10_500);
    expect(server.session.closed).toBe(3008);
  },
);

test('a handshake is held again after a late rejection', async () => {
  server.hold = 40_000;
  server.rejection = { code: 'unavailable', detail: 'overloaded', after_ms: 1_000 };
  const { rollcall } = await connected(server);
  await pass(75_000);
  server.rejection = undefined;
  await pass(40_000);
  expect([rollcall.connectionState, server.sessions.length]).toEqual(['connected', 4]);
});

test('a frozen node gets no long timeout while another URL fails at once', async () => {
  vi.spyOn(Math, 'random').mockReturnValue(0);
  server.frozen.add('one.test');
  server.down.add('two.test');
  await connected(server, { url });
  for (let round = 0; round < 10; round++) {
    const { session } = server;
    await pass(21_000);
    expect(session.closed).toBeDefined();
  }
});

test('no backoff follows the long timeout', async () => {
  server.frozen.add('one.test');
  await connected(server);
  await pass(29_000 + 10 * 60_500);
  expect(server.sessions.length).toBe(13);
});

test.each([30_000, 50_000])('a network change after %i ms ends the long timeout', async (ms) => {
  server.frozen.add('one.test');
  const { rollcall } = await connected(server);
  await pass(ms);
  server.frozen.clear();
  rollcall.networkChanged();
  await pass(51_000 - ms);
  expect(server.sessions.map(({ closed }) => closed)).toEqual([3008, 3008, 3008, undefined]);
});

test('a response that is always slow arrives on the second connection', async () => {
  server.latency = 15_000;
  const { rollcall } = await connected(server);
  await pass(30_000);
  expect([rollcall.connectionState, server.sessions.length]).toEqual(['connected', 2]);
});

test('a pong that is processed right after an overdue timer keeps the connection', async () => {
  const { events } = await connected(server);
  server.latency = 4_001;
  await pass(60_000);
  expect(events.connection).toEqual(['connected']);
});

test('a background tab whose timers fire once a minute keeps its connection', async () => {
  const exact = setTimeout;
  vi.stubGlobal('setTimeout', (then: () => void, ms: number) => exact(then, Math.ceil(ms / 60_000) * 60_000));
  const { events } = await connected(server);
  await pass(3_600_000);
  vi.unstubAllGlobals();
  expect(events.connection).toEqual(['connected']);
});

test('an idle connection sends 12 pings a minute, and one that receives frames sends none', async () => {
  await connected(server);
  await pass(60_000);
  expect(server.session.sent('ping').length).toBe(12);
  for (let version = 6; version < 66; version++) {
    server.change('bob', { version });
    await pass(1_000);
  }
  expect(server.session.sent('ping').length).toBe(12);
});

test('an error event without a close event fails over to the next URL', async () => {
  server.errorOnly.add('one.test');
  const { rollcall } = await connected(server, { url });
  await pass(5_000);
  expect(rollcall.connectionState).toBe('connected');
});

test('the client connects with the incomplete URL class of React Native', async () => {
  const addresses: string[] = [];
  class IncompleteUrl {
    constructor(readonly href: string) {}
    get protocol(): string {
      throw new Error('URL.protocol is not implemented');
    }
  }
  class Socket {
    onmessage: unknown;
    onclose: unknown;
    onerror: unknown;
    send = () => {};
    close = () => {};
    constructor(address: string) {
      addresses.push(address);
    }
  }
  vi.stubGlobal('URL', IncompleteUrl);
  await connected(server, { url: 'HTTPS://one.test/http/', device: 'a&b', WebSocket: Socket });
  vi.unstubAllGlobals();
  expect(addresses).toEqual(['wss://one.test/http/v1/connect?device=a%26b&watch=none&setting=true&displace=true']);
});
