// Tests the gateway guide's recipe for a restart, as the lobby example implements it.
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { Rollcall } from '../../src/server/index.js';
import { startExample } from '../support/example.js';
import { until } from '../support/scripted.js';
import { Server } from '../support/server.js';

test('a player takes over their session after a clean restart and after a crash', async () => {
  const server = await Server.start({ ROLLCALL_CLUSTER__PARTITIONS: '4', ROLLCALL_PRESENCE__GRACE_MS: '120000' });
  onTestFinished(() => server.remove());
  const rollcall = new Rollcall({ url: server.url, key: await readFile(server.keyFile) });
  const sessions = new Set<string>();
  let port = '0';
  for (const [game, signal, code] of [
    ['chess', 'SIGTERM', 1012],
    ['go', 'SIGKILL', 1006],
    ['', 'SIGINT', 1012],
  ] as const) {
    const lobby = await startExample(server, 'lobby', 'server/main.js', port);
    onTestFinished(lobby.stop);
    port = new URL(lobby.url).port;
    const socket = new WebSocket(`${lobby.url}bob`);
    await once(socket, 'open');
    socket.send(`play ${game}`);
    await until(async () => (await rollcall.presences.get('bob')).meta).toEqual(game ? { game } : {});
    for (const { session } of await rollcall.sessions.list('bob')) sessions.add(session);
    expect(sessions.size).toBe(1);
    lobby.process.kill(signal);
    const [closed] = await Promise.all([once(socket, 'close'), once(lobby.process, 'exit')]);
    expect(closed[0]).toBe(code);
  }
});

test('the guide shows the code of the example', async () => {
  const read = async (path: string) => (await readFile(`../../${path}`, 'utf8')).replace(/^ +/gm, '');
  const recipe = (await read('docs/guides/gateways.md')).split('## Restart a gateway')[1] ?? '';
  const example = (await read('examples/lobby/server/main.js')) + (await read('examples/lobby/server/streams.js'));
  const blocks = [...recipe.matchAll(/```js\n(.*?)```/gs)];
  expect(blocks).toHaveLength(3);
  for (const [, code] of blocks) expect(example).toContain(code);
});
