// Maps the conformance suite's operations to the client.
import { readFile } from 'node:fs/promises';
import { connect, type Dnd, type Group, type RollcallError, type Room } from '../../src/index.js';
import type { Operations, Request } from './request.js';

const byUser = <T extends { user: string }>(list: readonly T[], select: (item: T) => unknown) =>
  Object.fromEntries(list.map((item) => [item.user, select(item)]));

const toWire = (dnd: Dnd | null) =>
  dnd && {
    active: dnd.active,
    until: dnd.until,
    snooze_until: dnd.snoozeUntil,
    schedule: dnd.schedule && { time_zone: dnd.schedule.timeZone, periods: dnd.schedule.periods },
  };

export function clientOperations({ urls, token_file, ping_ms, transport }: Request): Operations {
  const client = connect({
    url: urls,
    getToken: () => readFile(token_file, 'utf8'),
    transport,
    ...(ping_ms && { pingMs: ping_ms }),
  });
  const rooms = new Map<string, Room>();
  const groups = new Map<string, Group>();
  const watched: string[] = [];
  let error: string | null = null;
  client.on('error', ({ code }) => (error = code));
  const replace = (room: Room) => {
    rooms.get(room.id)?.leave();
    rooms.set(room.id, room);
  };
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
      show_offline: !!client.myStatus()?.showOffline,
      dnd: toWire(client.dnd()),
    }),
    set_activity: ({ activity }) => client.setActivity(activity),
    set_meta: ({ meta }) => client.setSessionMeta(meta),
    set_status: ({ status, text, show_offline, clear_offline_text }) =>
      void client
        .setStatus(status, { text, showOffline: show_offline, clearOfflineText: clear_offline_text })
        .catch((cause: unknown) => {
          if ((cause as RollcallError).code === 'conflict') error = 'conflict';
        }),
    get_dnd: () => client.fetchDnd().then(toWire),
    snooze: ({ expires_in_s }) => client.snooze(expires_in_s).then(toWire),
    set_dnd_schedule: ({ schedule }) =>
      (schedule
        ? client.setDndSchedule({ ...schedule, timeZone: schedule.time_zone })
        : client.deleteDndSchedule()
      ).then(toWire),
    end_dnd: () => client.endDnd().then(toWire),
    join: ({ room, state }) => replace(client.room(room, state)),
    observe: ({ room }) => replace(client.observeRoom(room)),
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
