// A gateway whose requests keep failing with `unavailable`: its node is full, or a partition has no quorum.
import assert from 'node:assert/strict';
import type { Attempt } from '../src/proxy.js';
import { scenariosFor, type Context } from '../src/scenario.js';
import { until } from '../src/wait.js';
import { open, streamView, synced, values, VALUES } from './gateway-steps.js';
import { seesChange } from './steps.js';

const scenario = scenariosFor('gateway');

const FULL = { status: 503, code: 'unavailable' };
const isResume = ({ url }: Attempt) => url.searchParams.has('resume');

/** Starts a call of alice, and waits until its frame of this type is rejected. `result` is the call's error, if any. */
async function rejected(t: Context, type: string, fields: object) {
  const { link } = t.proxy;
  t.proxy.failing.add(type);
  const result = t.call(`stream_${type}`, { user: t.alice, ...fields }).then(() => undefined, String);
  await until(() => link.sentOf(type).length > 0);
  return { result };
}

/** Connects with two URLs, and starts a join that is rejected. Returns the index of the next attempt. */
async function rejectedByFirstOfTwo(t: Context, isFull: (isFirst: boolean) => boolean): Promise<number> {
  t.nodes = [t.cluster.nodes[1], t.cluster.nodes[0]];
  await open(t);
  const [first, next] = [t.proxy.attempts.at(-1)?.url.host, t.proxy.attempts.length];
  t.proxy.fault = (attempt) => (!isResume(attempt) && isFull(attempt.url.host === first) ? FULL : undefined);
  await rejected(t, 'join', { room: t.room, state: {} });
  return next;
}

/** Waits for that many probes, and checks that the join then succeeds on the same connection. */
async function staysAfter(t: Context, probes: number, isFull: boolean): Promise<void> {
  const next = await rejectedByFirstOfTwo(t, () => isFull);
  await until(() => t.proxy.attempts.length >= next + probes);
  t.proxy.failing.clear();
  await until(async () => (await t.cluster.members(t.room)).length, 1);
  assert.deepEqual(t.proxy.attempts.slice(next).filter(isResume), []);
}

scenario('stays if all nodes are full', (t) => staysAfter(t, 2, true));

scenario('stays if its node is not the cause of the rejections', (t) => staysAfter(t, 1, false));

scenario('leaves a full node for one with room', async (t) => {
  await rejectedByFirstOfTwo(t, (isFirst) => isFirst);
  const node = t.proxy.links.find((link) => link.sentOf('join').length)?.welcome?.node;
  const before = await t.cluster.footprint(t.alice);
  await until(() => t.proxy.links.some(({ welcome }) => welcome?.resumed && welcome.node !== node));
  t.proxy.failing.clear();
  await until(async () => (await t.cluster.members(t.room)).length, 1);
  assert.deepEqual(await t.cluster.footprint(t.alice), before);
});

scenario('lets other calls pass rejected ones, and withdraws those', async (t) => {
  const { alice: user, room } = t;
  await open(t);
  const join = await rejected(t, 'join', { room, state: {} });
  const watch = await rejected(t, 'watch', { users: [t.carol] });
  await t.call('stream_update', { user, ...VALUES });
  await t.call('stream_status', { user, status: 'invisible' });
  assert.equal((await t.cluster.presence(user)).status, 'offline');
  await t.call('stream_leave', { user, room });
  await t.call('stream_unwatch', { user, users: [t.carol] });
  assert.deepEqual([await join.result, await watch.result], [undefined, undefined]);
});

scenario('lets nothing overtake a rejected invisible, also after a reconnect', async (t) => {
  await open(t);
  await t.call('stream_join', { user: t.alice, room: t.room, state: {} });
  const status = await rejected(t, 'status', { status: 'invisible' });
  await t.call('stream_updates', { user: t.alice, updates: [VALUES] });
  const link = await t.proxy.reconnect((old) => old.cut());
  await until(() => link.sentOf('status').length > 1);
  assert.deepEqual([...t.proxy.links.flatMap((each) => each.sentOf('activity')), ...link.sentOf('join')], []);
  t.proxy.failing.clear();
  assert.equal(await status.result, undefined);
  await until(() => values(t), [VALUES]);
});

scenario('syncs without the streams of a lost partition, and opens them later on the same connection', async (t) => {
  await open(t);
  await t.call('stream_open', { user: t.carol, rooms: [] });
  t.proxy.failing.add(t.carol);
  const link = await t.proxy.reconnect((old) => old.cut());
  await synced(t);
  await seesChange(t, t.bob, streamView);
  t.proxy.failing.clear();
  await t.call('stream_update', { user: t.carol, ...VALUES });
  assert.deepEqual([link.closeCode, link.sentOf('close')], [undefined, []]);
});
