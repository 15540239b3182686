// Tests the backend of the chat example against a real server.
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startChat, type Example } from '../support/example.js';
import { Server, someone } from '../support/server.js';

let server: Server;
let chat: Example;

beforeAll(async () => {
  server = await Server.start();
  chat = await startChat(server);
});
afterAll(async () => {
  chat.stop();
  await server.remove();
});

test('people who log in at the same time can all see each other', async () => {
  const users = Array.from({ length: 8 }, (_, n) => someone(`user${String(n)}`));
  await Promise.all(users.map((user) => fetch(`${chat.url}token`, { method: 'POST', body: user })));
  for (const user of users) {
    const { contacts } = (await server.call('GET', `/v1/users/${user}/contacts`)) as { contacts: { user: string }[] };
    expect(contacts.map((contact) => contact.user).sort()).toEqual(users.filter((other) => other !== user).sort());
  }
});
