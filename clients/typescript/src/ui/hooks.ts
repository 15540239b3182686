// The components' access to the client. Unlike the public hooks, these work without a provider.
import { useCallback, useContext, useMemo, type RefObject } from 'react';
import type { Rollcall } from '../client.js';
import type { Id } from '../ids.js';
import { Context } from '../react-context.js';
import { acrossUsers, useUserData } from '../react-store.js';
import { JOINING } from '../room.js';
import { useConfig } from './config.js';
import type { UserDetails } from './directory.js';
import { toId, warn } from './input.js';
import { observeNearViewport } from './observe.js';
import type { StackRoom } from './stack.js';
import { loadedUser, needsLookup, refreshUsers, shownUser, viewerId, watchUser, type UserSource } from './users.js';

export function useClient(isNeeded = true): Rollcall | null {
  const client = useContext(Context);
  if (!client && isNeeded) warn('A component has no <RollcallProvider>. For a visitor, add one with getToken={null}.');
  return client;
}

export function useUserSource(roomId: unknown, needsClient = true): UserSource {
  const client = useClient(needsClient);
  const { directories } = useConfig();
  const room = toId(roomId) || undefined;
  return useMemo(() => ({ client, directories, room }), [client, directories, room]);
}

/** Returns a function that loads the names and pictures of these users again, or of all. The components update in place. */
export function useRefreshUsers(): (ids?: Id | readonly Id[]) => void {
  const source = useUserSource(undefined, false);
  return useCallback((ids) => refreshUsers(source, ids), [source]);
}

/** The ID of the client's user. It is empty while it is unknown or not needed. */
export function useViewerId(isNeeded: boolean): string {
  const provided = useClient(false);
  const client = isNeeded ? provided : null;
  const subscribe = useCallback(
    (changed: () => void) => {
      const stops = [client?.on('connection', changed), client?.on('reset', changed)];
      return () => stops.forEach((stop) => stop?.());
    },
    [client],
  );
  return useUserData(
    subscribe,
    () => viewerId(client),
    () => '',
  );
}

/** A room's users and status, while the element is near the viewport. `room` may be empty. */
export function useRoomNearViewport(room: string, element: RefObject<Element | null>): StackRoom {
  const client = useClient(!!room);
  const { subscribe, read } = useMemo(() => {
    let seen: StackRoom = JOINING;
    const observe = (changed: () => void) => {
      seen = JOINING;
      if (!client || !room || !element.current) return () => {};
      return observeNearViewport(client, room, element.current, (next) => {
        seen = next;
        changed();
      });
    };
    return { subscribe: client ? acrossUsers(client, observe) : observe, read: () => seen };
  }, [client, room, element]);
  return useUserData(subscribe, read, () => JOINING);
}

/** The name and picture to show. `user` may be empty. */
export function useUser(user: string, roomId: unknown, given: UserDetails) {
  const { directories, pictureUrl } = useConfig();
  const source = useUserSource(roomId, !given.name && !directories);
  const isNeeded = needsLookup(user, given);
  const subscribe = useCallback(
    (changed: () => void) => (isNeeded ? watchUser(source, user, changed) : () => {}),
    [source, user, isNeeded],
  );
  // The snapshot must be stable, which the result of `pictureUrl` may not be.
  const loaded = useUserData(
    subscribe,
    () => loadedUser(source, user),
    () => undefined,
  );
  return shownUser(user, given, loaded, pictureUrl);
}
