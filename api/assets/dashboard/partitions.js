// Shows the health of each partition as a map, with a legend, the replica moves, and a table of details.
import { badge, byId, element, render, renderOptional, table } from './elements.js';
import { count, label, percent } from './format.js';
import { assessPartitions } from './health.js';

/** @import { ClusterStatus } from './api.js' */
/** @import { Tone } from './elements.js' */
/** @import { PartitionHealth } from './health.js' */

/** @type {Record<PartitionHealth, Tone>} */
const TONES = { healthy: 'good', 'under-replicated': 'warn', 'catching-up': 'busy', leaderless: 'bad' };
/** With more partitions than this, the cells are too small for a number. */
const NUMBERED_MAX = 64;

const details = /** @type {HTMLDetailsElement} */ (byId('partition-details'));

/** @param {string} health */
const name = (health) => label(health.replace('catching-up', 'catching up'));

/** @param {ClusterStatus} status */
export function show(status) {
  const { partitions, moves } = status;
  const healths = assessPartitions(status);
  const cells = partitions.map(({ id, leader, replicas }, index) => {
    const title = `Partition ${String(id)}: ${name(healths[index])}\nLeader: ${leader ?? 'none'}\nReplicas: ${replicas.join(', ')}`;
    return element('li', element('span', String(id)), `icon ${TONES[healths[index]]}`, { title });
  });
  byId('partition-map').classList.toggle('dense', partitions.length > NUMBERED_MAX);
  render('partition-map', cells);

  const legend = Object.entries(TONES).map(([health, tone]) => {
    const total = count(healths.filter((other) => other === health).length);
    return element(
      'li',
      [`${name(health)} `, element('strong', total)],
      `icon ${total === '0' ? 'unused ' : ''}${tone}`,
    );
  });
  render('partition-legend', legend);

  const moving = moves.map(({ partition, from, to, state, done_percent: done }) =>
    element('li', `Partition ${String(partition)} is moving from ${from} to ${to}: ${label(state)}, ${percent(done)}`),
  );
  renderOptional('moves', moving);

  // The table is large, so it is rendered only while it is open.
  details.ontoggle = () => showTable(status, healths);
  if (details.open) showTable(status, healths);
}

/** @param {ClusterStatus} status @param {PartitionHealth[]} healths */
function showTable({ partitions }, healths) {
  const rows = partitions.map(({ id, leader, replicas, users, online }, index) => [
    String(id),
    badge(name(healths[index]), TONES[healths[index]]),
    leader ?? 'none',
    replicas.join(', '),
    count(users),
    count(online),
  ]);
  render(
    'partition-table',
    table('Leaders and replicas', ['ID', 'Health', 'Leader', 'Replicas', 'Users', 'Online'], rows),
  );
}
