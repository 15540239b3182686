// Tests the client with a cluster of three nodes, one of which is frozen or killed.
import { readFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import WebSocket from 'ws';
import { type ConnectionState, connect, type Rollcall } from '../src/index.js';
import { Rollcall as Backend } from '../src/server/index.js';
import { record } from './support/client.js';
import { Cluster } from './support/cluster.js';
import { mint } from './support/server.js';

const until = (condition: () => unknown) => expect.poll(condition, { timeout: 40_000, interval: 20 });
let cluster: Cluster;
let key: string;
const open: Rollcall[] = [];

beforeAll(async () => {
  // Shortens the random waits.
  vi.spyOn(Math, 'random').mockReturnValue(0.05);
  cluster = await Cluster.start();
  key = (await readFile(cluster.keyFile, 'utf8')).trimEnd();
});
afterAll(async () => {
  for (const rollcall of open) rollcall.close();
  await cluster.stop();
});

const token = (user: string, scope = 'user') =>
  mint(key, { sub: user, scope, rooms: ['*'], exp: Math.floor(Date.now() / 1_000) + 600 });

/** The hosts that clients have connected to. */
const hosts: string[] = [];

class RecordedSocket extends WebSocket {
  constructor(url: string, protocols: string[]) {
    super(url, protocols);
    hosts.push(new URL(url).host);
  }
}

function client(user: string, url: string[]): Rollcall {
  const rollcall = connect({ url, getToken: () => token(user), WebSocket: RecordedSocket });
  open.push(rollcall);
  return rollcall;
}

test('a client whose node freezes shows stale presences, and resumes its session on another node', async () => {
  const [first, ...others] = cluster.nodes;
  const headers = { authorization: `Bearer ${token('app', 'service')}`, 'content-type': 'application/json' };
  for (const [user, friend] of [
    ['carol', 'dan'],
    ['dan', 'carol'],
  ] as const) {
    const added = await fetch(`${first.url}/v1/users/${user}/contacts/${friend}`, { method: 'PUT', headers });
    expect(added.status).toBe(204);
  }
  const carol = client('carol', [first.url]);
  await until(() => carol.connectionState).toBe('connected');
  const dan = client(
    'dan',
    others.map(({ url }) => url),
  );
  const room = dan.room('chat');
  await until(() => [carol.presence('dan')?.status, dan.presence('carol')?.status, room.total]).toEqual([
    'online',
    'online',
    1,
  ]);
  const seen = record(carol);
  const sessions = async () => {
    const response = await fetch(`${first.url}/v1/users/dan/sessions`, { headers });
    return ((await response.json()) as { sessions?: { session: string }[] }).sessions?.map(({ session }) => session);
  };
  const before = await sessions();
  expect(before).toHaveLength(1);
  const staleWhileReconnecting: unknown[] = [];
  dan.on(
    'connection',
    (state) => state === 'reconnecting' && staleWhileReconnecting.push(dan.presence('carol')?.stale),
  );

  const frozen = others.find(({ url }) => new URL(url).host === hosts.at(-1));
  if (!frozen) throw new Error('dan is connected to neither node');
  process.kill(frozen.process, 'SIGSTOP');
  try {
    await until(() => staleWhileReconnecting[0]).toBe(true);
    await until(() => [dan.presence('carol')?.stale, room.status]).toEqual([false, 'joined']);
  } finally {
    process.kill(frozen.process, 'SIGCONT');
  }
  await until(sessions).toEqual(before);
  await dan.setStatus('dnd');
  await until(() => carol.presence('dan')?.status).toBe('dnd');
  expect(seen.presence.map(({ status }) => status)).not.toContain('offline');
  for (const rollcall of open.splice(0)) rollcall.close();
  await until(async () => (await fetch(`${frozen.url}/readyz`)).status).toBe(200);
});

test('a client and a gateway whose node is killed go on at another one, and friends notice nothing', async () => {
  const [first, ...others] = cluster.nodes;
  const headers = { authorization: `Bearer ${token('app', 'service')}`, 'content-type': 'application/json' };
  // A gateway needs every partition, and a new cluster is still adding replicas.
  const monitor = { headers: { authorization: `Bearer ${token('app', 'admin')}` } };
  await until(async () => (await fetch(`${first.url}/v1/cluster/status`, monitor)).json()).toMatchObject({ moves: [] });
  const body = JSON.stringify({ add: ['alice'] });
  const added = await fetch(`${first.url}/v1/users/bob/contacts`, { method: 'POST', headers, body });
  expect(added.status).toBe(200);
  const alice = client('alice', [first.url]);
  const seen = record(alice).presence;
  alice.watch('bob');
  const bob = client(
    'bob',
    others.map(({ url }) => url),
  );
  await until(() => alice.presence('bob')?.status).toBe('online');
  // Friends can know it before the client itself does.
  await until(() => bob.connectionState).toBe('connected');

  const killed = others.find(({ url }) => new URL(url).host === hosts.at(-1));
  if (!killed) throw new Error('bob is on one of them');
  const backend = new Backend({ url: [killed.url, first.url], key, onError: () => {} });
  await backend.contacts.update('erin', { add: ['alice'] });
  const gateway = await backend.gateway();
  onTestFinished(() => gateway.close());
  const erin = gateway.open('erin');
  await erin.update({ meta: { game: 'go' } });
  alice.watch('erin');
  await until(() => alice.presence('erin')?.meta).toEqual({ game: 'go' });
  seen.length = 0;
  // The client may reconnect before the test checks.
  const states: ConnectionState[] = [];
  bob.on('connection', (state) => states.push(state));
  process.kill(killed.process, 'SIGKILL');
  await until(() => states.includes('reconnecting') && bob.connectionState).toBe('connected');
  await bob.setStatus('dnd');
  await until(() => alice.presence('bob')?.status).toBe('dnd');
  await erin.update({ activity: 'idle' });
  await until(() => alice.presence('erin')).toMatchObject({ status: 'away', meta: { game: 'go' } });
  expect(await backend.sessions.list('erin')).toHaveLength(1);
  expect(seen.map(({ status }) => status)).not.toContain('offline');
});
