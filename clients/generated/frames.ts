// Uses the types that openapi-typescript generates from `/openapi.json`. It is compiled and never run.
import type { components } from './openapi.js';

type Schemas = components['schemas'];

/** Returns the users in a frame. TypeScript narrows the frame by its `type`. */
export function users(frame: Schemas['ServerFrame']): string[] {
  switch (frame.type) {
    case 'snapshot':
    case 'presence':
      return frame.presences.map(({ user }) => user);
    case 'unwatched':
      return frame.users;
    default:
      return [];
  }
}

export const sent: Schemas['ClientFrame'][] = [
  { type: 'watch', id: 1, users: { bob: 1041 } },
  { type: 'activity', status: 'dnd', text: 'in a call' },
  // @ts-expect-error A status frame needs a status.
  { type: 'status' },
  // @ts-expect-error There is no such frame.
  { type: 'dance' },
];
