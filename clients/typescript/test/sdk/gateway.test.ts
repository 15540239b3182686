// Tests gateways against a real server.
import { readFile } from 'node:fs/promises';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { Deferred } from '../../src/server/gateway/requests.js';
import { Rollcall, type GatewayOptions, type Options, type Stream, type StreamEvent } from '../../src/server/index.js';
import { Transport } from '../../src/server/transport.js';
import { startRelay, type Sent } from '../support/relay.js';
import { KEY, problem, script, until } from '../support/scripted.js';
import { Server, someone } from '../support/server.js';

const server = await Server.start({ ROLLCALL_CLUSTER__PARTITIONS: '4', ROLLCALL_PRESENCE__GRACE_MS: '120000' });
const key = await readFile(server.keyFile);
const rollcall = new Rollcall({ url: server.url, key });
afterAll(() => server.remove());

async function connect(options: Partial<Options> & GatewayOptions = {}) {
  const gateway = await new Rollcall({ url: server.url, key, onError: () => {}, ...options }).gateway(options);
  onTestFinished(() => gateway.close());
  return gateway;
}

function record(stream: Stream): StreamEvent[] {
  const events: StreamEvent[] = [];
  stream.on('event', (event) => events.push(event));
  return events;
}

const latest = (events: StreamEvent[]) =>
  events.flatMap((event) => ('presences' in event ? event.presences : [])).at(-1);
const sessionIds = async ({ user }: Stream) => (await rollcall.sessions.list(user)).map(({ session }) => session);
const ended = (stream: Stream) => new Promise((resolve) => stream.on('close', resolve));
const unavailable = ({ id }: Sent) => ({ type: 'error', id, code: 'unavailable', detail: 'scripted', after_ms: 1 });

test('a stream sees what its user may see, until it is closed or revoked', async () => {
  const users = [someone('alice'), someone('bob')] as const;
  await server.befriend(...users);
  const gateway = await connect();
  const [alice, bob] = [gateway.open(users[0]), gateway.open(users[1], { device: 'game', activity: 'idle' })];
  const events = record(alice);
  await bob.update({ meta: { game: 'chess' } });
  await until(() => latest(events)).toMatchObject({ status: 'away', devices: ['game'], meta: { game: 'chess' } });
  await rollcall.blocks.update(bob.user, { add: [alice.user] });
  await until(() => latest(events)).toMatchObject({ status: 'offline', version: 0 });

  const second = gateway.open(bob.user);
  await second.opened;
  await Promise.all([bob.close({ grace: true }), second.close()]);
  expect(await rollcall.sessions.list(bob.user)).toMatchObject([{ device: 'game', kind: 'gateway' }]);
  await expect(bob.update({})).rejects.toMatchObject({ code: 'closed' });
  const end = ended(alice);
  await rollcall.users.delete(alice.user);
  expect(await end).toMatchObject({ code: 'revoked' });
});

test('bad input harms only its stream or call', async () => {
  const gateway = await connect();
  const good = gateway.open(someone('alice'));
  const bad = [
    gateway.open('not valid'),
    gateway.open('bob', { device: 'A B' }),
    gateway.open('bob', { activity: 7 as never }),
  ];
  for (const { opened } of bad) await expect(opened).rejects.toMatchObject({ code: 'invalid_request' });
  expect(() => gateway.open('bob', { id: good.id })).toThrow('no open stream');
  await expect(good.join('secret')).rejects.toMatchObject({ code: 'forbidden' });
  await expect(good.update({ meta: { text: '\ud800' } })).rejects.toThrow('Unicode');
  await expect(good.update({ meta: { text: 'x'.repeat(2_000_000) } })).rejects.toThrow('128 KiB');
  const deep: unknown = JSON.parse('['.repeat(200) + ']'.repeat(200));
  await expect(good.update({ meta: { deep } })).rejects.toMatchObject({ code: 'invalid_request' });
  const calls = Array.from({ length: 100 }, () => good.unwatch(['bob']));
  await expect(good.watch(['bob'])).rejects.toMatchObject({ code: 'limit_exceeded' });
  await Promise.all([...calls, good.clearStatus(), good.update({ activity: 'idle' })]);
});

test('frames are batched within the limits for entries and bytes', async () => {
  const relay = await startRelay(server.url);
  const gateway = await connect({ url: relay.url });
  const streams = Array.from({ length: 501 }, () => gateway.open(someone('user'), { watch: 'none' }));
  await Promise.all(streams.map(({ opened }) => opened));
  const large = streams.slice(0, 12).map((stream) => stream.update({ meta: { text: 'x'.repeat(100_000) } }));
  await Promise.all(large.map((call) => expect(call).rejects.toMatchObject({ code: 'invalid_request' })));
  await Promise.all(streams.map((stream) => stream.close()));
  expect(relay.sent.filter((type) => type === 'open' || type === 'close').length).toBeLessThan(100);
});

test('a resume restores rooms before synced, and only a new session gets the values again', async () => {
  const relay = await startRelay(server.url);
  const gateway = await connect({ url: relay.url });
  const [user, room, group] = [someone('alice'), someone('room'), someone('group')];
  await rollcall.groups.update(group, { add: [user] });
  const [alice, bob] = [gateway.open(user, { rooms: ['*'] }), gateway.open(someone('bob'))];
  const events = record(alice);
  const values = { activity: 'idle', status: 'dnd', text: 'busy', meta: { game: 'go' } } as const;
  await Promise.all([bob.opened, alice.update(values), alice.watch(['carol']), alice.follow(group), alice.join(room)]);
  await Promise.all([alice.join('left'), alice.leave('left')]);
  await Promise.all(Array.from({ length: 200 }, (_, x) => alice.setState(room, { x })));
  const before = [await sessionIds(alice), (await rollcall.rooms.get(room)).members];
  expect(before[1]).toMatchObject([{ state: { x: 199 } }]);

  relay.sent.length = 0;
  bob.on('event', ({ type }) => type === 'stale' && void bob.close({ grace: true }));
  relay.intercept.set('open', unavailable).set('synced', unavailable);
  relay.cut();
  await until(() => relay.sent.filter((type) => type === 'synced').length).toBeGreaterThan(1);
  expect(await sessionIds(bob)).toHaveLength(1);
  await until(() => [...new Set(relay.sent)]).toEqual(['close', 'open', 'join', 'synced', 'watch', 'follow']);
  expect([await sessionIds(alice), (await rollcall.rooms.get(room)).members]).toEqual(before);
  expect((await rollcall.rooms.get('left')).members).toEqual([]);

  relay.dropsResume = true;
  relay.cut();
  await until(() => rollcall.sessions.list(user)).toMatchObject([values, values]);
  events.length = 0;
  relay.push({ type: 'closed', streams: [alice.id], reason: 'error' });
  await until(() => events.map(({ type }) => type).join()).toMatch(/stale,reset.*roster/);
});

test('a slow listener gets fewer, newer events, and leaves turns to the event loop', async () => {
  const relay = await startRelay(server.url);
  const gateway = await connect({ url: relay.url });
  const streams = Array.from({ length: 5 }, () => gateway.open(someone('fan'), { watch: 'none' }));
  await Promise.all(streams.map(({ opened }) => opened));
  const events = streams.map(record);
  let [inTurn, mostInTurn] = [0, 0];
  for (const stream of streams) {
    stream.on('event', () => {
      mostInTurn = Math.max(mostInTurn, ++inTurn);
      setImmediate(() => (inTurn = 0));
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 15);
    });
  }
  const changes = Array.from({ length: 50 }, (_, version) => ({
    type: 'presence',
    presences: [{ user: 'star', version }],
  }));
  relay.push({ type: 'deliver', frames: changes.map((frame) => ({ to: streams.map(({ id }) => id), frame })) });
  await until(() => events.every((each) => latest(each)?.version === 49)).toBe(true);
  expect(events.flat().length).toBeLessThan(20);
  expect(mostInTurn).toBeLessThan(3);
});

test('transient errors are retried in order', async () => {
  const relay = await startRelay(server.url);
  const alice = (await connect({ url: relay.url })).open(someone('alice'));
  relay.intercept.set('close', unavailable).set('send', ({ frames = [] }) => ({
    type: 'deliver',
    frames: frames.map(({ stream, frame }) => ({ to: [stream], frame: unavailable(frame) })),
  }));
  await Promise.all([alice.update({ activity: 'idle', meta: { move: 1 } }), alice.update({ meta: { move: 2 } })]);
  expect(await rollcall.sessions.list(alice.user)).toMatchObject([{ activity: 'idle', meta: { move: 2 } }]);
  await alice.close();
  expect(await sessionIds(alice)).toEqual([]);
});

test('a new process takes over with the resume token', async () => {
  let resume = '';
  const first = await connect({ onConnect: (welcome) => (resume = welcome.resume) });
  const [alice, bob] = [first.open(someone('alice')), first.open(someone('bob'))];
  await Promise.all([alice.opened, bob.opened]);
  const before = await sessionIds(alice);
  await first.close({ grace: true });

  const second = await connect({ resume, resumeWindow: 600_000 });
  await second.open(someone('carol')).update({ activity: 'idle' });
  expect(await sessionIds(bob)).toHaveLength(1);

  const third = await connect({ resume, resumeWindow: 0 });
  third.open(alice.user, { id: alice.id });
  expect(await second.closed).toMatchObject({ code: 'replaced' });
  expect(() => second.open('dave')).toThrow('closed');
  await until(() => sessionIds(bob)).toEqual([]);
  expect(await sessionIds(alice)).toEqual(before);
  await third.close();
  await until(() => sessionIds(alice)).toEqual([]);
});

test('the first connection fails over, but a rejected token is final', async () => {
  const busy = await script(problem(503, 'unavailable'));
  await connect({ url: [busy.url, server.url] });
  await expect(connect({ url: busy.url, retries: 0 })).rejects.toMatchObject({ code: 'unavailable' });
  await expect(connect({ key: KEY })).rejects.toMatchObject({ code: 'unauthenticated', status: 401 });
});

const manualStatus = async (user: string) => (await rollcall.status.get(user)).setting.status;

test.each([false, true])('the newest status wins across streams (closing: %s)', async (closes) => {
  const [gateway, user] = [await connect(), someone('alice')];
  const [first, second] = [gateway.open(user), gateway.open(user)];
  // This delays the older status.
  const delays = closes ? [] : [second.unwatch(['bob']), second.update({ activity: 'idle' })];
  await Promise.all([...delays, second.setStatus('dnd'), first.setStatus('invisible'), closes && gateway.close()]);
  expect(await manualStatus(user)).toBe('invisible');
});

test('a status waits for one that another stream is sending', async () => {
  const relay = await startRelay(server.url);
  const [gateway, user] = [await connect({ url: relay.url }), someone('alice')];
  const [first, second] = [gateway.open(user), gateway.open(user)];
  await Promise.all([first.opened, second.opened]);
  relay.intercept.set('send', () => ({ type: 'deliver', frames: [] }));
  const calls = Promise.all([first.clearStatus(), second.setStatus('invisible')]);
  await until(() => relay.sent).toContain('clear_status');
  const sent = [...relay.sent];
  relay.cut();
  await calls;
  expect(sent).not.toContain('status');
  expect(await manualStatus(user)).toBe('invisible');
});

test('other streams wait for the invisible of a closed one', async () => {
  const [relay, http] = [await startRelay(server.url), new Deferred()];
  const [gateway, user] = [await connect({ url: relay.url }), someone('alice')];
  const [other, bob] = [gateway.open(user), gateway.open(someone('bob'))];
  await other.opened;
  const call = vi.spyOn(Transport.prototype, 'call').mockReturnValue(http.promise);
  onTestFinished(() => call.mockRestore());
  relay.sent.length = 0;
  const closing = gateway.open(user);
  const calls = [closing.setStatus('invisible'), closing.close({ grace: true })];
  calls.push(gateway.open(user).opened, other.update({ meta: { secret: 1 } }));
  await bob.unwatch(['carol']);
  const early = relay.sent.filter((type) => type === 'open' || type === 'activity');
  http.resolve();
  await Promise.all(calls);
  expect(early).toEqual([]);
});

test('an invalid update does not keep a new session from being restored', async () => {
  const relay = await startRelay(server.url);
  const stream = (await connect({ url: relay.url })).open(someone('alice'));
  await stream.update({ meta: { game: 'go' } });
  relay.dropsResume = true;
  relay.cut();
  await expect(stream.update({ meta: { game: 'x'.repeat(20_000) } })).rejects.toThrow();
  await stream.unwatch(['bob']);
  expect((await rollcall.sessions.list(stream.user)).map(({ meta }) => meta)).toEqual([{ game: 'go' }, { game: 'go' }]);
});

const rejectCalls = ({ frames = [] }: Sent) => ({
  type: 'deliver',
  frames: frames.map(({ stream, frame }) => ({ to: [stream], frame: { ...unavailable(frame), after_ms: 100 } })),
});

test('synced waits for a join without a limit', async () => {
  const [relay, after] = [await startRelay(server.url), setTimeout];
  const stream = (await connect({ url: relay.url })).open(someone('alice'), { rooms: ['a'] });
  await stream.join('a');
  vi.stubGlobal('setTimeout', (then: () => void, ms: number) => after(then, ms === 60_000 ? 0 : ms));
  onTestFinished(() => void vi.unstubAllGlobals());
  relay.sent.length = 0;
  relay.intercept.set('send', rejectCalls);
  relay.cut();
  await until(() => relay.sent.slice(0, 4)).toEqual(['open', 'join', 'join', 'synced']);
});

test('a call waits for the rejected invisible of another stream', async () => {
  const relay = await startRelay(server.url);
  const [gateway, user] = [await connect({ url: relay.url }), someone('alice')];
  const [first, second] = [gateway.open(user), gateway.open(user, { rooms: ['a'] })];
  await Promise.all([first.opened, second.join('a')]);
  relay.sent.length = 0;
  relay.intercept.set('send', rejectCalls);
  relay.cut();
  await Promise.all([first.setStatus('invisible'), second.update({ meta: { secret: 1 } })]);
  expect(relay.sent.slice(0, 4)).toEqual(['open', 'status', 'status', 'join']);
});
