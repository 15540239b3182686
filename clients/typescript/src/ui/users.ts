// Where a user's name and picture come from: the app's resolver, or else the Rollcall profile.
import type { Rollcall } from '../client.js';
import type { Id } from '../ids.js';
import type { Profile } from '../profiles.js';
import { Directory, type ResolveUsers, type UserDetails } from './directory.js';
import { toArray, toId } from './input.js';
import { displayName } from './names.js';
import { pictureOf, type PictureUrl } from './pictures.js';

export type Directories = (client: Rollcall | null) => Directory;

export interface UserSource {
  client: Rollcall | null;
  directories: Directories | undefined;
  room: string | undefined;
}

const NO_VIEWER = {};
const viewers = new WeakMap<Rollcall, object>();

/** Identifies a client's user, until they change or sign out. */
function viewerOf(client: Rollcall | null): object {
  if (client && !viewers.has(client)) {
    viewers.set(client, {});
    client.on('reset', () => viewers.set(client, {}), 'lasting');
  }
  return (client && viewers.get(client)) ?? NO_VIEWER;
}

/** The ID of a client's user. It is empty until the server has named them, and while the client is verifying. */
export const viewerId = (client: Rollcall | null) => (client && !client.verifying ? client.internals().user : '');

/** What the app returns may depend on who is signed in, so each viewer has their own cache. */
export function createDirectories(resolve: ResolveUsers): Directories {
  const byViewer = new WeakMap<object, Directory>();
  return (client) => {
    const viewer = viewerOf(client);
    const directory = byViewer.get(viewer) ?? new Directory(resolve);
    byViewer.set(viewer, directory);
    return directory;
  };
}

const resolved = ({ client, directories }: UserSource, user: string) =>
  directories ? directories(client).get(user) : null;

/** Loads a user's name and picture. Returns a function that stops it. */
export function watchUser(source: UserSource, user: string, changed: () => void): () => void {
  const { client, directories, room } = source;
  let stopProfile: (() => void) | undefined;
  let stopDirectory: (() => void) | undefined;
  const fallBack = () => {
    if (resolved(source, user) === null) stopProfile ??= client?.watchProfile(user, changed, { room });
  };
  const start = () => {
    stopDirectory?.();
    stopDirectory = directories?.(client).watch(user, () => {
      fallBack();
      changed();
    });
    fallBack();
  };
  start();
  const stopResets = client?.on(
    'reset',
    () => {
      start();
      changed();
    },
    'lasting',
  );
  return () => {
    for (const stop of [stopResets, stopDirectory, stopProfile]) stop?.();
  };
}

/** Loads the names and pictures of these users again, or of all. */
export function refreshUsers({ client, directories }: Omit<UserSource, 'room'>, ids?: Id | readonly Id[]): void {
  const users = ids === undefined ? ids : (typeof ids === 'object' ? toArray(ids) : [ids]).map(toId);
  directories?.(client).refresh(users);
  client?.internals().profiles.refresh(users);
}

/** `undefined` while it is loading. The same object until it is loaded again. */
export function loadedUser(source: UserSource, user: string): UserDetails | Profile | undefined {
  const details = resolved(source, user);
  return details === null ? source.client?.profile(user, { room: source.room }) : details;
}

export const needsLookup = (user: string, { name, picture }: UserDetails) => !!user && (!name || picture === undefined);

/** What the app passes to a component overrides what is loaded. `pictureUrl` checks only profiles, which users can write. */
export function shownUser(
  user: string,
  given: UserDetails,
  loaded: UserDetails | Profile | undefined,
  pictureUrl: PictureUrl,
) {
  const { picture = loaded && 'meta' in loaded ? pictureOf(loaded, pictureUrl) : loaded?.picture } = given;
  const name = displayName(displayName(user, loaded?.name), given.name);
  return { name, picture: typeof picture === 'string' ? picture : '' };
}
