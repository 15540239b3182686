// A game lobby's connection server. Browsers connect only to it, and it has one connection to Rollcall.
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { Rollcall } from 'rollcall-client/server';
import { WebSocketServer } from 'ws';
import { servePlayer } from './player.js';
import { openStream } from './streams.js';

const PLAYERS = ['alice', 'bob', 'carol', 'dave'];
const FILES = new Map([
  ['/', { name: 'index.html', type: 'text/html' }],
  ['/lobby.js', { name: 'lobby.js', type: 'text/javascript' }],
  ['/style.css', { name: 'style.css', type: 'text/css' }],
]);

const keyFile = process.env.ROLLCALL_AUTH_KEY ?? '../../rollcall-data/auth.key';
if (!existsSync(keyFile)) throw new Error(`${keyFile} is missing. Start Rollcall first: cargo run --release`);
const url = (process.env.ROLLCALL_URL ?? 'http://127.0.0.1:7700').split(',');
const rollcall = new Rollcall({ url, key: readFileSync(keyFile) });

// In this lobby, all players are friends.
for (const player of PLAYERS)
  await rollcall.contacts.update(player, { add: PLAYERS.filter((other) => other !== player) });

const server = createServer((request, response) => {
  const file = FILES.get(request.url?.split('?')[0] ?? '');
  if (!file) return void response.writeHead(404).end();
  response.writeHead(200, { 'content-type': `${file.type}; charset=utf-8` });
  response.end(readFileSync(new URL(`../page/${file.name}`, import.meta.url)));
});

await once(server.listen(Number(process.env.PORT ?? 8200), '127.0.0.1'), 'listening');
const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());

// The next process on this port takes over the sessions.
const resumeFile = `${process.env.STATE_DIR ?? '.'}/resume-${String(port)}.txt`;
const gateway = await rollcall.gateway({
  name: 'lobby',
  resume: existsSync(resumeFile) ? readFileSync(resumeFile, 'utf8') : undefined,
  onConnect: ({ resume }) => writeFileSync(resumeFile, resume),
});
void gateway.closed.then((error) => process.exit(error ? 1 : 0));
// Closing the players' streams first would leave them only the grace period to return.
for (const signal of ['SIGTERM', 'SIGINT']) {
  process.once(signal, () => {
    server.close();
    void gateway.close({ grace: true });
  });
}

new WebSocketServer({ server, maxPayload: 1_024 }).on('connection', (socket, request) => {
  socket.on('error', console.warn);
  // Anyone can be any player here. A real server must authenticate the user: Rollcall trusts the gateway.
  const player = request.url?.slice(1) ?? '';
  if (!PLAYERS.includes(player)) return socket.close(1008, 'Unknown player');
  if (!server.listening) return socket.terminate();
  servePlayer(socket, openStream(gateway, player, { device: 'game', setting: true }), rollcall);
});

console.log(`Open http://127.0.0.1:${String(port)}/`);
