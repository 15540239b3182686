// Maps the conformance suite's operations to the client.
import { readFile } from 'node:fs/promises';
import WebSocket from 'ws';
import { connect, type Group, type Room } from '../../src/index.js';
import type { Operations, Request } from './request.js';

const byUser = <T extends { user: string }>(list: readonly T[], select: (item: T) => unknown) =>
  Object.fromEntries(list.map((item) => [item.user, select(item)]));

export function clientOperations({ urls, token_file, ping_ms }: Request): Operations {
  const client = connect({
    url: urls,
    getToken: () => readFile(token_file, 'utf8'),
    WebSocket,
    ...(ping_ms && { pingMs: ping_ms }),
  });
  const rooms = new Map<string, Room>();
  const groups = new Map<string, Group>();
  const watched: string[] = [];
  let error: string | null = null;
  client.on('error', ({ code }) => (error = code));
  return {
    view: () => ({
      state: client.connectionState === 'disconnected' ? 'closed' : client.connectionState,
      error,
      presences: byUser([...client.friends(), ...watched.flatMap((user) => client.presence(user) ?? [])], (all) => all),
      rooms: Object.fromEntries([...rooms].map(([id, { members }]) => [id, byUser(members, ({ state }) => state)])),
      rosters: Object.fromEntries(
        [...groups].map(([id, { members }]) => [id, byUser(members, ({ status }) => status)]),
      ),
      my_status: client.myStatus()?.status,
    }),
    set_activity: ({ activity }) => client.setActivity(activity),
    set_meta: ({ meta }) => client.setSessionMeta(meta),
    set_status: ({ status, text }) => void client.setStatus(status, { text }).catch(() => {}),
    join: ({ room, state }) => void rooms.set(room, client.room(room, state)),
    set_state: ({ room, state }) => rooms.get(room)?.set(state),
    leave: ({ room }) => rooms.get(room)?.leave(),
    follow: ({ group }) => void groups.set(group, client.group(group)),
    watch: ({ users }) => {
      watched.push(...users);
      client.watch(users);
    },
    suspend: () => void client.suspend(),
    resume: () => client.resume(),
    network_changed: () => client.networkChanged(),
    close: () => client.close(),
  };
}
