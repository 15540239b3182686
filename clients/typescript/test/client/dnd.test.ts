// How the client follows do not disturb over time. The conformance suite covers the calls and the frames.
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import type { FetchLike } from '../../src/index.js';
import { connected, pass, soon } from '../support/client.js';
import { Mock } from '../support/mock.js';

const MINUTE = 60_000;
const OFF = { active: false, until: null, snooze_until: null, schedule: null };
const schedule = { time_zone: 'Europe/Berlin', periods: [{ days: ['sun'], from: '09:00', to: '10:00' }] };
const ACTIVE = { ...OFF, active: true, until: Date.parse('2026-03-29T10:00+02:00'), schedule };

// Berlin's clocks go forward at 02:00.
beforeEach(() => void vi.useFakeTimers({ now: Date.parse('2026-03-29T00:00+01:00') }));
afterEach(() => vi.useRealTimers());

async function start(protocol = 8) {
  const server = Object.assign(new Mock(), { protocol });
  const fetch = vi.fn<FetchLike>().mockResolvedValue({ ok: true, status: 200, json: () => Promise.resolve(ACTIVE) });
  const { rollcall, events } = await connected(server, { fetch, pingMs: 300_000 });
  onTestFinished(() => rollcall.close());
  return { server, fetch, rollcall, events, push: (dnd: object) => server.session.push({ type: 'dnd', dnd }) };
}

test('quiet hours start and end without a frame, across a clock change and a failed request', async () => {
  const { rollcall, fetch, push } = await start();
  push({ ...OFF, schedule });
  await pass(8 * 60 * MINUTE);
  expect(fetch).not.toHaveBeenCalled();
  fetch.mockRejectedValueOnce(new TypeError('offline'));
  await pass(2 * MINUTE);
  expect(rollcall.dnd()?.active).toBe(true);
  await pass(58 * MINUTE);
  expect(rollcall.dnd()).toMatchObject({ active: false, until: null, schedule: { timeZone: 'Europe/Berlin' } });
  expect(fetch).toHaveBeenCalledTimes(2);
});

test('from protocol version 9, only a frame starts quiet hours', async () => {
  const { rollcall, fetch, push } = await start(9);
  push({ ...OFF, schedule });
  await pass(8.5 * 60 * MINUTE);
  expect(fetch).not.toHaveBeenCalled();
  push(ACTIVE);
  expect(rollcall.dnd()?.active).toBe(true);
});

test('a request does not follow a redirect', async () => {
  const { rollcall, fetch } = await start();
  await rollcall.snooze(60);
  expect(fetch.mock.lastCall?.[1].redirect).toBe('manual');
});

test.each(['02:45', '03:00'])('a start at %s is noticed although the clocks jump over it', async (from) => {
  const { rollcall, fetch, push } = await start();
  await pass(10 * MINUTE);
  push({ ...OFF, schedule: { ...schedule, periods: [{ days: ['sun'], from, to: '10:00' }] } });
  // 02:45 becomes 03:45.
  await pass(154 * MINUTE);
  expect(fetch).not.toHaveBeenCalled();
  await pass(17 * MINUTE);
  expect(rollcall.dnd()?.active).toBe(true);
});

test('a zone that the runtime does not know is checked hourly', async () => {
  const { fetch, push } = await start();
  push({ ...OFF, schedule: { ...schedule, time_zone: 'Europe/Atlantis' } });
  await pass(59 * MINUTE);
  expect(fetch).not.toHaveBeenCalled();
  await pass(2 * MINUTE);
  expect(fetch).toHaveBeenCalledOnce();
});

test('a reconnect causes no event and no request if nothing has changed', async () => {
  const { server, events, fetch, push } = await start();
  push(ACTIVE);
  server.session.push({ type: 'goodbye', reason: 'drain', reconnect: true, after_ms: 0 });
  await pass(1_000);
  expect(server.sessions).toHaveLength(2);
  push(ACTIVE);
  await pass(MINUTE);
  expect(events.dnd.map(({ active }) => active)).toEqual([false, true]);
  expect(fetch).not.toHaveBeenCalled();
});

test('a late response replaces neither a frame nor a sign-out', async () => {
  const { rollcall, push } = await start();
  void rollcall.fetchDnd();
  push(OFF);
  await soon();
  expect(rollcall.dnd()?.active).toBe(false);
  void rollcall.fetchDnd();
  rollcall.signOut();
  await soon();
  expect(rollcall.dnd()).toBeNull();
  await expect(rollcall.snooze(60)).rejects.toMatchObject({ code: 'closed' });
});

test('a read does not hide a concurrent write that no frame reports', async () => {
  const { rollcall, fetch } = await start();
  fetch.mockResolvedValueOnce({ ok: true, status: 200, json: () => Promise.resolve(OFF) });
  await Promise.all([rollcall.fetchDnd(), rollcall.snooze(60)]);
  expect(rollcall.dnd()?.active).toBe(true);
});

test('a period that starts while the state is in transit is noticed', async () => {
  const { rollcall, push } = await start();
  push({ ...OFF, schedule: { ...schedule, periods: [{ days: ['sun'], from: '00:00', to: '10:00' }] } });
  await pass(MINUTE);
  expect(rollcall.dnd()?.active).toBe(true);
});

test('an older cluster has no state, so pickers offer no pause', async () => {
  expect((await start(7)).rollcall.dnd()).toBeNull();
});
