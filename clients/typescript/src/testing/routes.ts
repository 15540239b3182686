// The HTTP routes that the client calls.
import type { WireDnd } from '../protocol.js';
import type { StatusRequest } from './account.js';
import type { ScheduledRequest } from './scheduled.js';
import type { Store } from './store.js';
import { checkChoice, checkCount, checkObject, checkText, Rejection } from './validation.js';

const HTTP_STATUS = {
  invalid_request: 400,
  forbidden: 403,
  not_found: 404,
  unknown_session: 404,
  conflict: 409,
  limit_exceeded: 422,
};

type Result = [status: number, body?: object];

export function route(store: Store, method: string, url: URL, body: object): Result {
  try {
    return dispatch(store, method, url, body);
  } catch (error) {
    if (!(error instanceof Rejection)) throw error;
    return [HTTP_STATUS[error.code], { code: error.code, detail: error.message }];
  }
}

function dispatch(store: Store, method: string, url: URL, body: object): Result {
  const group = /^\/v1\/groups\/(.+)\/members$/.exec(url.pathname)?.[1];
  if (group) return listMembers(store, decodeURIComponent(group), url.searchParams);
  const { scheduled } = store.account;
  const entry = /^\/v1\/users\/me\/scheduled-statuses\/(.+)$/.exec(url.pathname)?.[1];
  if (entry && method === 'PUT') return [200, scheduled.set(decodeURIComponent(entry), body as ScheduledRequest)];
  if (entry && method === 'DELETE') {
    scheduled.delete(decodeURIComponent(entry));
    return [204];
  }
  switch (`${method} ${url.pathname}`) {
    case 'GET /v1/users/me/scheduled-statuses':
      return [200, { scheduled_statuses: scheduled.list() }];
    case 'POST /v1/profiles/query': {
      const { users } = body as { users: string[] };
      return [200, { profiles: users.map((user) => ({ user, name: null, meta: {}, ...store.profiles.get(user) })) }];
    }
    case 'PUT /v1/users/me/profile':
    case 'DELETE /v1/users/me/profile': {
      const { name, meta } = body as Record<string, unknown>;
      store.profiles.set(store.user, { name: checkText('name', name, 128), meta: checkObject('meta', meta, 4_096) });
      return [204];
    }
    case 'GET /v1/users/me/status':
      return [200, { setting: store.account.setting }];
    case 'PUT /v1/users/me/status':
      store.account.setStatus(body as StatusRequest);
      return [204];
    case 'GET /v1/users/me/dnd':
      return [200, store.account.dnd.state];
    case 'DELETE /v1/users/me/dnd':
      return [200, store.account.dnd.end()];
    case 'PUT /v1/users/me/dnd/snooze':
      return [200, store.account.dnd.snooze((body as { expires_in_s: number }).expires_in_s)];
    case 'PUT /v1/users/me/dnd/schedule':
      return [200, store.account.dnd.setSchedule(body as WireDnd['schedule'])];
    case 'DELETE /v1/users/me/dnd/schedule':
      return [200, store.account.dnd.setSchedule(null)];
    case 'PUT /v1/users/me/sessions/deletion-check':
      throw new Rejection('unknown_session', 'no such session');
    default:
      throw new Rejection('not_found', `the test server does not implement ${url.pathname}`);
  }
}

function listMembers(store: Store, group: string, query: URLSearchParams): Result {
  const statuses = query.get('status')?.split(',');
  for (const status of statuses ?? []) checkChoice('status', status, ['online', 'away', 'dnd', 'offline']);
  const limit = checkCount('limit', Number(query.get('limit') ?? 100), 1_000);
  const all = store.group(group);
  // The cursor counts all members, so that a change of status between two pages skips and repeats nobody.
  const rest = all.slice(Number(query.get('cursor'))).filter(({ status }) => statuses?.includes(status) ?? true);
  const next = rest[limit];
  return [200, { presences: rest.slice(0, limit), next: next ? String(all.indexOf(next)) : null }];
}
