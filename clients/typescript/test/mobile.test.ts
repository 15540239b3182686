// Long ping intervals and suspension, on a fake clock.
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { connected, pass, soon } from './support/client.js';
import { Mock } from './support/mock.js';

const HOUR = 3_600_000;
let server: Mock;

beforeEach(() => {
  vi.useFakeTimers();
  server = new Mock();
});
afterEach(() => void vi.useRealTimers());

const activities = () => server.session.sent('activity').map(({ state }) => state);

test('pingMs makes an idle client ping at the interval that the server grants', async () => {
  await connected(server, { pingMs: 299_999.5 });
  expect(server.session.url.searchParams.get('ping_ms')).toBe('300000');
  await pass(61_000);
  expect(server.session.sent('ping')).toHaveLength(3);
});

test('a request detects a dead connection without waiting for the long interval', async () => {
  const { rollcall } = await connected(server, { pingMs: 300_000 });
  server.silent = true;
  void rollcall.setStatus('dnd');
  await pass(10_000);
  expect(rollcall.connectionState).toBe('reconnecting');
});

test('ping_ms is dropped before other parameters, and requested again from the next server', async () => {
  server.old = true;
  const { events } = await connected(server, { pingMs: 300_000 });
  await pass(10);
  server.session.end();
  await pass(5_000);
  const sent = server.sessions.map(({ url }) => ['ping_ms', 'setting'].filter((name) => url.searchParams.has(name)));
  expect(sent).toEqual([['ping_ms', 'setting'], ['setting'], [], ['ping_ms']]);
  expect(events.error).toEqual([]);
});

test.each([-1, NaN])('pingMs %d is rejected', async (pingMs) => {
  await expect(connected(server, { pingMs })).rejects.toThrow('pingMs must be');
});

test.each(['active', 'idle'] as const)('a suspended client has no timers, and resumes as %s', async (activity) => {
  const { rollcall } = await connected(server);
  rollcall.setActivity(activity);
  await Promise.all([rollcall.suspend(), rollcall.suspend()]);
  expect([activities().at(-1), server.session.closed, vi.getTimerCount()]).toEqual(['idle', 4900, 0]);
  rollcall.resume();
  await soon();
  expect([activities(), rollcall.connectionState]).toEqual([[activity], 'connected']);
});

test('suspend() waits one second for a silent server', async () => {
  const { rollcall } = await connected(server);
  server.silent = true;
  void rollcall.suspend();
  await pass(999);
  expect(server.session.closed).toBeUndefined();
  await pass(1);
  expect(server.session.closed).toBe(4900);
});

test('resume() during that wait keeps the connection', async () => {
  const { rollcall } = await connected(server);
  const suspended = rollcall.suspend();
  rollcall.resume();
  await suspended;
  await pass(2_000);
  expect([activities(), server.session.closed]).toEqual([['idle', 'active'], undefined]);
});

test('a goodbye during that wait causes no reconnect', async () => {
  const { rollcall } = await connected(server);
  void rollcall.suspend();
  server.session.push({ type: 'goodbye', reason: 'drain', reconnect: true, after_ms: 0 });
  await pass(HOUR);
  expect(server.sessions).toHaveLength(1);
});

test.each([true, false])('only connect() opens a closed client (suspended: %s)', async (isSuspended) => {
  const { rollcall } = await connected(server);
  server.session.end();
  if (isSuspended) await rollcall.suspend();
  rollcall.close();
  rollcall.resume();
  await rollcall.suspend();
  await pass(HOUR);
  expect(server.sessions).toHaveLength(1);
  rollcall.connect();
  await soon();
  expect(rollcall.connectionState).toBe('connected');
  expect(activities()).not.toContain('idle');
});
