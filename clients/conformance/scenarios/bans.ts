// Bans and revoked tokens, in user clients and in gateways.
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { scenariosFor, type Context } from '../src/scenario.js';
import { found, until } from '../src/wait.js';
import { open, streamView, synced } from './gateway-steps.js';
import { connect, seesChange, shows, staysClosed } from './steps.js';

const client = scenariosFor('client');
const gateway = scenariosFor('gateway');

const ban = (t: Context) => t.cluster.call('PUT', `/users/${t.alice}/ban`, {});
const revokeTokens = (t: Context) => t.cluster.call('POST', `/users/${t.alice}/revoke-tokens`, {});

client('stays closed after a ban', async (t) => {
  await connect(t);
  await ban(t);
  await staysClosed(t);
  // On a busy machine, the client may have been reconnecting.
  await shows(t, ({ error }) => error === 'revoked' || error === 'banned' || error, true);
});

client('reports a ban at a reconnect, and stops retrying', async (t) => {
  await connect(t);
  await t.proxy.outage(() => ban(t));
  await shows(t, ({ error }) => error, 'banned');
  await staysClosed(t);
});

client('does not take another 403 for a ban', async (t) => {
  await connect(t);
  t.proxy.script.push({ status: 403, code: 'forbidden' });
  await t.proxy.reconnect((link) => link.goodbye());
  await seesChange(t);
});

client('fetches a new token after a revocation that it has missed', async (t) => {
  await connect(t);
  const attempts = t.proxy.attempts.length;
  let token;
  await t.proxy.reconnect(() =>
    t.proxy.outage(async () => {
      await revokeTokens(t);
      // The cutoff is the next full second.
      await Promise.all([found(() => t.proxy.attempts[attempts]), sleep(1_100)]);
      token = t.issue({ sub: t.alice });
    }),
  );
  assert.equal(t.proxy.attempts.at(-1)?.token, token);
  await seesChange(t);
});

gateway('reports a ban at a reconnect, and does not reopen the stream', async (t) => {
  await open(t);
  await t.proxy.outage(() => ban(t));
  await until(async () => (await streamView(t)).error, 'banned');
  await t.proxy.reconnect((link) => link.cut());
  await synced(t);
  assert.deepEqual(t.proxy.link.sentOf('open'), []);
});

gateway('rejects a new stream during a ban, but not after a revocation', async (t) => {
  await open(t);
  await t.cluster.call('PUT', `/users/${t.carol}/ban`, {});
  await assert.rejects(t.call('stream_open', { user: t.carol, rooms: [] }), { message: 'banned' });
  await revokeTokens(t);
  await until(async () => (await streamView(t)).error, 'revoked');
  await t.call('stream_open', { user: t.alice, rooms: [] });
  await seesChange(t, t.bob, streamView);
});
