// Takes each bundle in the arguments through a network change, the background and the foreground, while a friend watches.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { basename } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocket } from 'ws';
import { connect } from '../../src/index.js';
import { Server, someone } from '../support/server.js';
import { Device } from './device.js';

async function until(condition: () => boolean): Promise<void> {
  const deadline = Date.now() + 30_000;
  while (!condition()) {
    assert(Date.now() < deadline, `Timed out: ${String(condition)}`);
    await sleep(20);
  }
}

const server = await Server.start();
try {
  for (const bundle of process.argv.slice(2)) {
    const [alice, bob] = [someone('alice'), someone('bob')];
    await server.befriend(alice, bob);
    const phone = new Device(await readFile(bundle, 'utf8'), server.url, server.token(alice));
    await until(() => phone.screen === `${bob} is offline`);
    const friend = connect({ url: server.url, WebSocket, getToken: () => server.token(bob) });
    const seen: string[] = [];
    friend.on('presence', ({ status, devices }) => seen.push(`${status} on ${devices.join()}`));
    await until(() => phone.screen === `${bob} is online`);

    phone.sockets[0]?.pause();
    phone.emit('netInfo.networkStatusDidChange', { type: 'cellular', isConnected: true, isInternetReachable: true });
    await friend.setStatus('away');
    await until(() => phone.screen === `${bob} is away`);

    phone.emit('appStateDidChange', { app_state: 'background' });
    await until(() => seen.length > 1 && phone.sockets.at(-1)?.readyState === WebSocket.CLOSED);
    await friend.setStatus('dnd');
    phone.emit('appStateDidChange', { app_state: 'active' });
    await until(() => seen.length > 2 && phone.screen === `${bob} is dnd`);

    assert.deepEqual(seen, ['online on mobile', 'away on mobile', 'online on mobile']);
    console.log(`${basename(bundle)}: the screen shows "${phone.screen}", and the friend saw: ${seen.join(', ')}`);
    friend.close();
  }
} finally {
  await server.remove();
}
process.exit();
