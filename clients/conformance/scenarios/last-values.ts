// What an app has set last takes effect, also during an outage and just before a close.
import assert from 'node:assert/strict';
import { scenariosFor, type Context } from '../src/scenario.js';
import { until } from '../src/wait.js';
import { open, values, VALUES } from './gateway-steps.js';
import { connect } from './steps.js';

const [gateway, client] = [scenariosFor('gateway'), scenariosFor('client')];

const manualStatus = async (t: Context) =>
  (await t.cluster.call<{ setting: { status: string } }>('GET', `/users/${t.alice}/status`)).setting.status;
const hideAndClose = (t: Context, close = 'stream') =>
  t.call('stream_status', { user: t.alice, status: 'invisible', close });

/** Rejects all WebSockets, and waits until the client is reconnecting. */
async function disconnect(t: Context): Promise<void> {
  const earlier = t.proxy.attempts.length;
  t.proxy.fault = ({ headers }) => (headers.upgrade ? 'drop' : undefined);
  t.proxy.link.goodbye();
  await until(() => t.proxy.attempts.length > earlier);
}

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
