// What an app has set last takes effect, also during an outage and just before a close.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { scenariosFor, type Context } from '../src/scenario.js';
import { until } from '../src/wait.js';
import { open, values, VALUES } from './gateway-steps.js';
import { connect, disconnect } from './steps.js';

const [gateway, client] = [scenariosFor('gateway'), scenariosFor('client')];

const manualStatus = async (t: Context) =>
  (await t.cluster.call<{ setting: { status: string } }>('GET', `/users/${t.alice}/status`)).setting.status;
const hideAndClose = (t: Context, close = 'stream') =>
  t.call('stream_status', { user: t.alice, status: 'invisible', close });

gateway('reports a status that it cannot send before the deadline of a close', async (t) => {
  await open(t);
  await disconnect(t);
  t.proxy.fault = () => 'hang';
  await assert.rejects(hideAndClose(t), { message: 'closed' });
});

gateway('sends only the last value of each field after an outage', async (t) => {
  await open(t);
  await disconnect(t);
  const outdated = Array.from({ length: 150 }, (_, clock) => ({ meta: { clock } }));
  const updates = [{ activity: VALUES.activity, meta: { clock: -1 } }, ...outdated, { meta: VALUES.meta }];
  await t.call('stream_updates', { user: t.alice, updates });
  t.proxy.fault = () => undefined;
  await until(() => values(t), [VALUES]);
  assert.doesNotMatch(JSON.stringify(t.proxy.link.sent), /clock/);
});

for (const close of ['stream', 'gateway']) {
  gateway(`sends a status that was set just before the ${close} closed`, async (t) => {
    await open(t);
    await hideAndClose(t, close);
    assert.equal(await manualStatus(t), 'invisible');
    await until(() => t.cluster.sessions(t.alice), []);
  });

  gateway(`sends the last status if the ${close} closes during a reconnect`, async (t) => {
    await open(t);
    await disconnect(t);
    await hideAndClose(t, close);
    assert.equal(await manualStatus(t), 'invisible');
  });
}

gateway('repeats a last status that is rejected', async (t) => {
  await open(t);
  t.proxy.failing.add('status');
  t.proxy.script.push({ status: 503, code: 'unavailable' });
  await hideAndClose(t);
  assert.equal(await manualStatus(t), 'invisible');
});

gateway('does not create a deleted user again for a last status', async (t) => {
  await open(t);
  await disconnect(t);
  await t.cluster.call('DELETE', `/users/${t.alice}`);
  await assert.rejects(hideAndClose(t), { message: 'revoked' });
  assert.equal(await manualStatus(t), 'online');
});

client('sends the last status if it closes during a reconnect', async (t) => {
  await connect(t);
  await disconnect(t);
  await t.call('set_status', { status: 'invisible', text: 'hidden' });
  await t.call('close');
  await until(() => manualStatus(t), 'invisible');
});

const INVALID = { status: 'dnd', text: 'x'.repeat(600) };

for (const closes of [false, true]) {
  const when = closes ? 'at a close' : 'after a reconnect';

  client([`keeps invisible ${when} if the next status is invalid`, 'status_order'], async (t) => {
    await connect(t);
    await disconnect(t);
    await t.call('set_status', { status: 'invisible', text: 'hidden' });
    await t.call('set_status', INVALID);
    if (closes) await t.call('close');
    else t.proxy.fault = () => undefined;
    await until(() => manualStatus(t), 'invisible');
  });

  gateway([`keeps the newest status of a user's streams ${when}`, 'status_order'], async (t) => {
    const [first, second] = [{ user: t.alice }, { user: t.alice, label: 'second' }];
    await open(t);
    await t.call('stream_open', { ...second, rooms: [] });
    await disconnect(t);
    await t.call('stream_queue_status', { ...second, status: 'dnd' });
    await t.call('stream_queue_status', { ...first, status: 'invisible' });
    if (!closes) t.proxy.fault = () => undefined;
    for (const stream of [first, second])
      await (closes ? t.call('stream_close', stream) : t.call('stream_update', { ...stream, ...VALUES }));
    assert.equal(await manualStatus(t), 'invisible');
    assert.doesNotMatch(JSON.stringify(t.proxy.link.sent), /"dnd"/);
  });
}

gateway(['keeps invisible at a close if the next status is invalid', 'status_order'], async (t) => {
  await open(t);
  await disconnect(t);
  await t.call('stream_queue_status', { user: t.alice, status: 'invisible' });
  const last = t.call('stream_status', { user: t.alice, ...INVALID, close: 'stream' });
  await assert.rejects(last, { message: 'invalid_request' });
  await until(() => manualStatus(t), 'invisible');
});

gateway(['opens no stream before the last invisible of its user', 'status_order'], async (t) => {
  await open(t);
  const { link, attempts } = t.proxy;
  t.proxy.failing.add('status');
  t.proxy.fault = () => ({ status: 503, code: 'unavailable' });
  const hidden = hideAndClose(t).catch(String);
  await until(() => link.sentOf('close').length > 0);
  const opened = t.call('stream_open', { user: t.alice, label: 'second', rooms: [] }).catch(String);
  const earlier = attempts.length;
  await until(() => attempts.length > earlier + 1);
  assert.equal(link.sentOf('open').length, 1);
  t.proxy.fault = () => undefined;
  assert.deepEqual(await Promise.all([hidden, opened]), [null, null]);
});

gateway(['sends no call before the invisible of another stream', 'status_order'], async (t) => {
  const second = { user: t.alice, label: 'second' };
  await open(t);
  await t.call('stream_open', { ...second, rooms: [] });
  t.proxy.failing.add('status');
  await t.call('stream_queue_status', { user: t.alice, status: 'invisible' });
  const updated = t.call('stream_update', { ...second, ...VALUES }).catch(String);
  await until(() => t.proxy.link.sentOf('status').length > 2);
  assert.deepEqual(t.proxy.link.sentOf('activity'), []);
  t.proxy.failing.clear();
  assert.equal(await updated, null);
});

gateway(['keeps the backoff of an update that it replaces', 'status_order'], async (t) => {
  await open(t);
  t.proxy.failing.add('activity');
  const started = performance.now();
  for (let clock = 0; clock < 50; clock++) {
    await t.call('stream_updates', { user: t.alice, updates: [{ meta: { clock } }] });
    await sleep(5);
  }
  // Each rejection asks for 100 ms, so a slow machine only raises the bound.
  assert.ok(t.proxy.link.sentOf('activity').length <= 2 + (performance.now() - started) / 100);
});
