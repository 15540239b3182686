// Shows one user: presence, home, sessions and history. A session can be ended.
import { ask } from './server.js';
import { button, byId, confirmed, element, row } from './elements.js';

const HISTORY = 10;

/** @param {number | null} at */
export const time = (at) => (at === null ? null : new Date(at).toLocaleString());

/** @param {string[]} titles @param {HTMLElement[]} rows */
function table(titles, rows) {
  const head = element(
    'tr',
    titles.map((title) => element('th', title)),
  );
  return element('div', [element('table', [element('thead', [head]), element('tbody', rows)])], 'scroll');
}

/**
 * Shows a user, or the error.
 * @param {string} user
 */
export async function show(user) {
  const path = `/v1/users/${encodeURIComponent(user)}`;
  try {
    const [presence, home, { sessions }, history] = await Promise.all([
      ask(`${path}/presence`),
      ask(`/v1/cluster/locate/${encodeURIComponent(user)}`),
      ask(`${path}/sessions`),
      ask(`${path}/history?limit=${HISTORY}`),
    ]);
    const place = `partition ${home.partition}, home ${home.leader ?? 'unknown'}, replicas ${home.replicas.join(', ')}`;
    const isKnown = presence.version > 0 || sessions.length > 0;
    if (!isKnown && !history.entries.length) {
      const text = ' was not found: there is no data for this user ID.';
      return byId('found').replaceChildren(element('p', [element('strong', user), text]), element('p', place, 'soft'));
    }
    const said = [presence.status, presence.text].filter((part) => part !== null).join(': ');
    const seen = presence.last_seen === null ? '' : `, last seen ${time(presence.last_seen)}`;
    /** @param {any} session */
    const end = async (session) => {
      if (!(await confirmed(`End this session of ${user} on ${session.device}?`, 'End session'))) return;
      await ask(`${path}/sessions/${encodeURIComponent(session.session)}`, 'DELETE').catch(() => {});
      await show(user);
    };
    byId('found').replaceChildren(
      element('p', [element('strong', user), ` is ${said}${seen}`]),
      element('p', place, 'soft'),
      table(
        ['Session', 'Device', 'Activity', 'Opened', ''],
        sessions.map((/** @type {any} */ session) =>
          row([
            session.kind,
            session.device,
            session.activity,
            time(session.opened),
            button('End', () => void end(session)),
          ]),
        ),
      ),
      table(
        ['Recent changes', 'Status', 'Reason'],
        history.entries.map((/** @type {any} */ entry) =>
          row([time(entry.at), entry.status, entry.reason.replace('_', ' ')]),
        ),
      ),
    );
  } catch (error) {
    byId('found').replaceChildren(element('p', `${error instanceof Error ? error.message : error}`, 'soft'));
  }
}
