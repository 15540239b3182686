// Tests the client with a cluster of three nodes, one of which is frozen.
import { readFile } from 'node:fs/promises';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import WebSocket from 'ws';
import { connect, type Rollcall } from '../../src/index.js';
import { record } from '../support/client.js';
import { Cluster } from '../support/cluster.js';
import { mint } from '../support/server.js';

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
