// Shows the cluster as a whole: its health, warnings, key metrics, webhooks and details.
import { badge, byId, element, render, renderOptional, withCode } from './elements.js';
import * as format from './format.js';
import { assessHealth, assessPartitions, isMissing } from './health.js';

/** @import { ClusterStatus } from './api.js' */
/** @import { Content, Tone } from './elements.js' */
/** @import { Sample } from './history.js' */

/** How long partitions may be leaderless during a failover before the cluster is shown as down. */
const FAILOVER_MS = 2000;
/** The period of the error rate. One sample has too few requests for a steady ratio. */
const ERROR_RATE_MS = 60_000;
/** A webhook is briefly behind during every delivery. */
const WEBHOOK_BEHIND_S = 5;
/** @type {Record<'healthy' | 'degraded' | 'down', Tone>} */
const TONES = { healthy: 'good', degraded: 'warn', down: 'bad' };

/** When some partitions became leaderless while the cluster had a quorum; 0 if all have a leader. */
let leaderlessSince = 0;
let lastHealth = '';

/** @param {string} text @param {Tone} tone @param {string} summary */
function headline(text, tone, summary) {
  render('health', text);
  render('health-summary', summary);
  byId('banner').className = `card ${tone}`;
  document.title = `${text} · Rollcall`;
}

/** @param {ClusterStatus} status */
export function showHealth(status) {
  const isLeaderless = status.nodes_up !== null && status.partitions.some(({ healthy }) => !healthy);
  leaderlessSince = isLeaderless ? leaderlessSince || Date.now() : 0;
  const { health, spare, problems } = assessHealth(status, isLeaderless && Date.now() - leaderlessSince < FAILOVER_MS);
  lastHealth = health;
  const isCatchingUp = health === 'healthy' && assessPartitions(status).includes('catching-up');
  const suffix = isCatchingUp ? ', catching up' : health === 'healthy' && !spare ? ', no spare' : '';
  headline(format.label(health) + suffix, isCatchingUp ? 'busy' : TONES[health], summarize(status));
  if (health === 'healthy' && !spare) problems.push('Losing a node would cause an outage. Run at least three nodes.');
  renderOptional(
    'problems',
    problems.map((text) => element('li', withCode(text))),
  );
  const warnings = (status.warnings ?? []).map(({ code, detail, nodes }) => {
    const title = format.label(code) + (nodes.length ? ` (${nodes.join(', ')})` : '');
    return element('li', element('span', [element('strong', title), ': ', ...withCode(detail)]), 'note icon warn');
  });
  renderOptional('warnings', warnings);
}

/**
 * Replaces the health with the reason why it is unknown.
 * @param {string} title
 * @param {string} reason
 * @param {number} updatedAt When the data on the page was received; 0 if there is none.
 */
export function showOutage(title, reason, updatedAt) {
  const age = `Showing old data from ${format.time(updatedAt)} (${format.ago(updatedAt)}), when the cluster was ${lastHealth}.`;
  headline(title, 'bad', updatedAt ? age : '');
  renderOptional('problems', [element('li', reason)]);
}

/** @param {ClusterStatus} status */
function summarize(status) {
  const { nodes_up: up, nodes_total: total, partitions } = status;
  const reachable = status.nodes.filter((node) => !isMissing(node)).length;
  const nodes = `${format.count(up ?? reachable)} of ${format.plural(total, 'node')} ${up === null ? 'reachable' : 'up'}`;
  const healths = assessPartitions(status);
  const all = format.plural(partitions.length, 'partition');
  const unhealthy = ['leaderless', 'under-replicated', 'catching-up'].flatMap((health) => {
    const number = healths.filter((other) => other === health).length;
    return number ? `${format.count(number)} of ${all} ${health.replace('catching-up', 'catching up')}` : [];
  });
  return [nodes, ...(unhealthy.length ? unhealthy : [`${all} fully replicated`])].join(' · ');
}

/** A sum over all partitions, if all have reported. @param {ClusterStatus} status @param {'users' | 'online'} field */
function total({ partitions }, field) {
  const known = partitions.flatMap((partition) => partition[field] ?? []);
  return known.length === partitions.length ? known.reduce((a, b) => a + b, 0) : null;
}

/** @param {Sample[]} samples */
function errorRate(samples) {
  const end = samples.at(-1)?.at ?? 0;
  const recent = samples.filter(({ at, errors }) => at > end - ERROR_RATE_MS && errors !== null);
  const sum = (/** @type {'requests' | 'errors'} */ field) => recent.reduce((all, one) => all + (one[field] ?? 0), 0);
  return sum('requests') ? Math.round((10_000 * sum('errors')) / sum('requests')) / 100 : null;
}

/** @param {ClusterStatus} status @param {Sample[]} samples */
export function showKeyMetrics(status, samples) {
  const latest = samples.at(-1);
  const users = total(status, 'users');
  const errors = errorRate(samples);
  const tiles = [
    [
      'Online users',
      format.count(total(status, 'online')),
      users === null ? 'Leaders are missing' : `of ${format.plural(users, 'user')}`,
    ],
    ['Writes/s', format.decimal(latest?.writes), `${format.decimal(latest?.deliveries)} deliveries/s`],
    ['p99 write latency', format.millis(latest?.commitP99), `p50 ${format.millis(latest?.commitP50)}`],
    [
      'Error rate',
      format.percent(errors),
      errors === null && latest?.requests === 0 ? 'No HTTP requests' : 'HTTP 5xx, last minute',
    ],
  ];
  const tile = (/** @type {string[]} */ [name, value, detail]) =>
    element('div', [element('dt', name), element('dd', value, 'value'), element('dd', detail, 'soft')], 'card');
  render('key-metrics', tiles.map(tile));
}

/** @param {string} name @param {Content} value */
const fact = (name, value) => element('div', [element('dt', name), element('dd', value)]);

/** @param {ClusterStatus} status */
export function showDetails({ cluster_id: id, version, ring, last_backup_at: backup, webhooks }) {
  render('details', [
    fact('Last backup', backup === null ? 'Never' : format.ago(backup)),
    fact('Replication factor', format.count(ring.replication)),
    fact('Version', version),
    fact('ID', element('code', id)),
  ]);
  const lags = (webhooks ?? []).map(({ name, behind_s: behind }) =>
    fact(
      name,
      (behind ?? 0) < WEBHOOK_BEHIND_S
        ? badge('Up to date', 'good')
        : badge(`${format.duration(behind)} behind`, 'warn'),
    ),
  );
  renderOptional('webhooks', lags);
  const none = webhooks ? 'No webhooks are configured.' : 'This node’s version does not report webhook lag.';
  renderOptional('webhooks-note', lags.length ? '' : none);
}
