// Numeric IDs, in the client and the test server.
import { expect, onTestFinished, test, vi } from 'vitest';
import { TestServer } from '../../src/testing/index.js';

async function start() {
  const server = new TestServer({ user: 0 });
  const rollcall = await server.connect();
  onTestFinished(() => rollcall.close());
  return { server, rollcall };
}

test('a number is the same ID as its decimal string', async () => {
  const { server, rollcall } = await start();
  server.addFriend(1);
  server.setPresence(2, { status: 'dnd' });
  server.setProfile(2, { name: 'Two' });
  server.addMember(7, 2);
  server.setGroup(8, [0, 1]);
  rollcall.watch([2]);
  const [room, group] = [rollcall.room(7), rollcall.group(8)];
  await new Promise((resolve) => rollcall.watchProfile(2, resolve, { room: 7 }));
  await vi.waitUntil(() => room.me && group.online, { timeout: 30_000 });

  expect(rollcall.friends()).toMatchObject([{ user: '1' }]);
  expect(rollcall.presence(2)).toMatchObject({ user: '2', status: 'dnd' });
  expect(server.presence(0)).toMatchObject({ user: '0', status: 'online' });
  expect(rollcall.profile(2, { room: '7' })?.name).toBe('Two');
  expect(await rollcall.fetchProfiles([2])).toMatchObject([{ user: '2', name: 'Two' }]);
  expect([room.id, group.id]).toEqual(['7', '8']);
  expect(server.members(7)).toMatchObject([{ user: '2' }, { user: '0' }]);
  expect((await rollcall.groupMembers(8)).members).toHaveLength(2);
  rollcall.leaveRoom(7);
  server.removeFriend(1);
  expect([room.status, rollcall.friends()]).toEqual(['left', []]);
});

test.each([2 ** 53, 1.5, NaN, Infinity])('%d is rejected', async (id) => {
  const { server, rollcall } = await start();
  const message = 'is not a safe integer. Pass it as a string.';
  expect(() => rollcall.watch([1, id])).toThrow(message);
  expect(() => rollcall.room(id)).toThrow(message);
  expect(() => server.addFriend(id)).toThrow(message);
  await expect(rollcall.fetchProfiles([id])).rejects.toThrow(message);
  await expect(rollcall.groupMembers(id)).rejects.toThrow(message);
  // The rejected call has watched nobody.
  await new Promise((resolve) => rollcall.watch(2, resolve));
  expect(rollcall.presence(1)).toBeUndefined();
});
