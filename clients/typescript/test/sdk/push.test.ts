// Runs the push recipe of the backend guide against a cluster, with real clients.
import { readFile } from 'node:fs/promises';
import { runInNewContext } from 'node:vm';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import WebSocket from 'ws';
import { connect } from '../../src/index.js';
import { Rollcall, RollcallError } from '../../src/server/index.js';
import { Cluster } from '../support/cluster.js';
import { script, until } from '../support/scripted.js';
import { mint, someone } from '../support/server.js';

const guide = await readFile('../../docs/guides/backend.md', 'utf8');
const recipe = /^async function needsPush.*?^}$/ms.exec(guide)?.[0] ?? '';

// The grace period outlasts the tests, so none passes because a session has ended.
const cluster = await Cluster.start({ ROLLCALL_CLUSTER__PARTITIONS: '3', ROLLCALL_PRESENCE__GRACE_MS: '600000' });
afterAll(() => cluster.stop());
const [node, , otherNode] = cluster.nodes;
const key = await readFile(cluster.keyFile);
const backend = new Rollcall({ url: node.url, key });

/** What the recipe decides, followed by the errors that it has logged. */
async function decide(user: string, rollcall = backend): Promise<unknown[]> {
  const warn = vi.fn<(message: string) => void>();
  const context = { rollcall, RollcallError, user, console: { warn } };
  const pushes: unknown = await runInNewContext(`(${recipe})(user)`, context);
  return [pushes ? 'push' : 'no push', ...warn.mock.calls.flat()];
}

const expectDecision = (user: string, decision: 'push' | 'no push') => until(() => decide(user)).toEqual([decision]);
const expectStatus = (user: string, status: string) =>
  until(() => backend.presences.get(user)).toMatchObject({ status });

/** Connects a new user, who then gets no push. */
async function activeClient(device = 'web', url = node.url) {
  const user = someone('bob');
  const client = connect({ url, device, getToken: () => backend.createToken(user), WebSocket });
  client.on('error', () => {});
  onTestFinished(() => client.close());
  await until(() => client.connectionState).toBe('connected');
  await expectDecision(user, 'no push');
  return { user, client };
}

/** A new cluster is still adding replicas, and cannot lose a node yet. */
async function untilReplicated(): Promise<void> {
  const token = mint(String(key).trimEnd(), {
    sub: 'test',
    scope: 'monitor',
    exp: Math.floor(Date.now() / 1_000) + 600,
  });
  const status = () => fetch(`${node.url}/v1/cluster/status`, { headers: { authorization: `Bearer ${token}` } });
  await until(async (): Promise<unknown> => (await status()).json()).toMatchObject({ moves: [] });
}

test('an active tab gets no push, and an idle one does', async () => {
  const { user, client } = await activeClient();
  client.setActivity('idle');
  await expectDecision(user, 'push');
});

test('a closed tab gets a push while it is still online', async () => {
  const user = someone('bob');
  const socket = new WebSocket(`${node.url}/v1/connect`, ['rollcall.v1', `bearer.${backend.createToken(user)}`]);
  await until(() => socket.readyState).toBe(WebSocket.OPEN);
  await expectDecision(user, 'no push');
  socket.close(1001); // As a browser does.
  await expectDecision(user, 'push');
  await expectStatus(user, 'online');
});

test('a suspended phone gets a push until it resumes', async () => {
  const { user, client } = await activeClient('mobile');
  await client.suspend();
  await expectDecision(user, 'push');
  client.resume();
  await expectDecision(user, 'no push');
});

test('an invisible user who is active gets no push', async () => {
  const { user, client } = await activeClient();
  await client.setStatus('invisible');
  await expectStatus(user, 'offline');
  await expectDecision(user, 'no push');
});

test('after a restart of their gateway, users get a push until they return', async () => {
  const [returning, missing] = [someone('bob'), someone('carol')];
  let resume;
  const first = await backend.gateway({ onConnect: (welcome) => (resume = welcome.resume) });
  const { id } = first.open(returning);
  first.open(missing);
  for (const user of [returning, missing]) await expectDecision(user, 'no push');
  await first.close({ grace: true });
  await expectDecision(returning, 'push');

  const second = await backend.gateway({ resume, resumeWindow: 600_000 });
  onTestFinished(() => second.close());
  second.open(returning, { id });
  await expectDecision(returning, 'no push');
  await expectDecision(missing, 'push');
  await expectStatus(missing, 'online');
});

test('an offline user gets no push during a snooze or quiet hours', async () => {
  const user = someone('bob');
  await backend.dnd.snooze(user, 3_600);
  await expectDecision(user, 'no push');
  await backend.dnd.end(user);
  await expectDecision(user, 'push');
  await backend.dnd.setSchedule(user, {
    time_zone: 'UTC',
    periods: [{ days: ['mon', 'tue', 'wed', 'thu', 'fri', 'sat', 'sun'], from: '00:00', to: '00:00' }],
  });
  await expectDecision(user, 'no push');
});

test('a stale response causes a push', async () => {
  const { url } = await script({ body: JSON.stringify({ activities: [{ state: 'active', stale: true }] }) });
  await until(() => decide('bob', new Rollcall({ url, key }))).toEqual(['push']);
});

test('a hung server causes a push after one short attempt, and the next call fails over', async () => {
  await untilReplicated();
  const { user } = await activeClient();
  const rollcall = new Rollcall({ url: [otherNode.url, node.url], key });
  process.kill(otherNode.process, 'SIGSTOP');
  onTestFinished(() => void process.kill(otherNode.process, 'SIGCONT'));
  expect(await decide(user, rollcall)).toEqual(['push', expect.stringContaining('did not respond within 1000 ms')]);
  await until(() => decide(user, rollcall)).toEqual(['no push']);
});

test('a user whose node has died gets a push while they are still online', async () => {
  await untilReplicated();
  const { user } = await activeClient('web', otherNode.url);
  process.kill(otherNode.process, 'SIGKILL');
  await until(() => backend.activity.query([user])).toMatchObject([{ state: 'disconnected', stale: false }]);
  await expectDecision(user, 'push');
  await expectStatus(user, 'online');
});
