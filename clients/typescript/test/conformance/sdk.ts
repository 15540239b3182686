// Maps the conformance suite's operations to the server SDK.
import { readFile } from 'node:fs/promises';
import { Rollcall, verifyWebhook } from '../../src/server/index.js';
import type { Dnd, FeedEvent, Gateway, Presence, Stream, StreamEvent } from '../../src/server/index.js';
import { errorCode, type Operations, type Request } from './request.js';

class View {
  presences: Record<string, Presence> = {};
  dnd: Dnd | null = null;
  resets = 0;
  readonly removed: string[] = [];
  readonly totals: Record<string, number> = {};
  error: string | null = null;

  apply(event: FeedEvent | StreamEvent): void {
    if (event.type === 'reset') {
      this.presences = {};
      this.resets++;
      this.dnd = null;
    } else if (event.type === 'removed') {
      this.removed.push(event.room);
    } else if (event.type === 'members' || event.type === 'room') {
      this.totals[event.room] = event.total;
    } else if (event.type === 'dnd') {
      this.dnd = event.dnd;
    } else if (event.type === 'snapshot' || event.type === 'presence') {
      for (const presence of event.presences) this.presences[presence.user] = presence;
    }
  }
}

export function sdkOperations({ urls, token_file }: Request): Operations {
  const rollcall = new Rollcall({ url: urls, token: () => readFile(token_file, 'utf8'), onError: () => {} });
  const stop = new AbortController();
  const feed = new View();
  const streams = new Map<string, { stream: Stream; view: View }>();
  let gateway: Gateway | undefined;
  const follow = async () => {
    for await (const event of rollcall.presences.follow({ signal: stop.signal })) feed.apply(event);
  };
  return {
    get_presence: ({ user }) => rollcall.presences.get(user),
    put_status: ({ user, status, text, show_offline, clear_offline_text }) =>
      rollcall.status.set(user, status, { text, showOffline: show_offline, clearOfflineText: clear_offline_text }),
    get_dnd: ({ user }) => rollcall.dnd.get(user),
    snooze: ({ user, expires_in_s }) => rollcall.dnd.snooze(user, expires_in_s),
    set_dnd_schedule: ({ user, schedule }) =>
      schedule ? rollcall.dnd.setSchedule(user, schedule) : rollcall.dnd.deleteSchedule(user),
    end_dnd: ({ user }) => rollcall.dnd.end(user),
    set_scheduled_status: ({ user, entry, kind, text, starts_at, ends_at, show_offline }) =>
      rollcall.scheduledStatuses.set(user, entry, kind, {
        text,
        startsAt: starts_at,
        endsAt: new Date(ends_at),
        showOffline: show_offline,
      }),
    list_scheduled_statuses: ({ user }) => rollcall.scheduledStatuses.list(user),
    delete_scheduled_status: ({ user, entry }) => rollcall.scheduledStatuses.delete(user, entry),
    query_rooms: ({ rooms, with_users }) => rollcall.rooms.query(rooms, { users: with_users }),
    create_token: ({ key, user, rooms }) => new Rollcall({ url: urls, key }).createToken(user, { rooms }),
    verify_webhook: ({ body, headers, secret }) => verifyWebhook(body, headers, secret),
    feed: () => void follow().catch((error: unknown) => (feed.error = errorCode(error))),
    feed_view: () => feed,
    gateway: async () => {
      gateway = await rollcall.gateway();
    },
    stream_open: ({ user, streamKey, rooms, setting }) => {
      if (!gateway) throw new Error('Connect the gateway first.');
      const [stream, view] = [gateway.open(user, { rooms, setting }), new View()];
      streams.set(streamKey, { stream, view });
      stream.on('event', (event) => view.apply(event));
      stream.on('close', (error) => (view.error = error ? errorCode(error) : null));
      return stream.opened;
    },
    stream_update: ({ streamKey, activity, meta }) => streams.get(streamKey)?.stream.update({ activity, meta }),
    stream_watch: ({ streamKey, users }) => streams.get(streamKey)?.stream.watch(users),
    stream_follow: ({ streamKey, group }) => streams.get(streamKey)?.stream.follow(group),
    stream_join: ({ streamKey, room, state, listed = true }) =>
      streams.get(streamKey)?.stream.join(room, { state, listed }),
    stream_observe: ({ streamKey, room }) => streams.get(streamKey)?.stream.observe(room),
    stream_set_state: ({ streamKey, room, state }) => streams.get(streamKey)?.stream.setState(room, state),
    stream_leave: ({ streamKey, room }) => streams.get(streamKey)?.stream.leave(room),
    stream_unwatch: ({ streamKey, users }) => streams.get(streamKey)?.stream.unwatch(users),
    stream_queue_status: ({ streamKey, status }) =>
      void streams
        .get(streamKey)
        ?.stream.setStatus(status)
        .catch(() => {}),
    stream_status: async ({ streamKey, status, text, show_offline, clear_offline_text, close }) => {
      const stream = streams.get(streamKey)?.stream;
      await Promise.all([
        stream?.setStatus(status, { text, showOffline: show_offline, clearOfflineText: clear_offline_text }),
        close && { stream, gateway }[close]?.close(),
      ]);
    },
    stream_updates: ({ streamKey, updates }) => {
      const stream = streams.get(streamKey)?.stream;
      for (const update of updates) stream?.update(update).catch(() => {});
    },
    stream_close: ({ streamKey }) => streams.get(streamKey)?.stream.close(),
    stream_view: ({ streamKey }) => streams.get(streamKey)?.view,
    close: () => {
      stop.abort();
      return gateway?.close();
    },
  };
}
