// Polls the cluster status from this node every second and renders it. Null values are shown as unknown.
import { AuthError, request, hasToken, setToken } from './server.js';
import { button, byId, confirmAction, element, replaceContent, row } from './elements.js';
import { assessHealth } from './health.js';
import * as plots from './plots.js';
import * as user from './user.js';

const STATUS_EVERY_MS = 1000;
const PLOTS_AND_ROOMS_EVERY_MS = 5000;
/** How long partitions may be leaderless during a failover before the cluster is shown as down. */
const FAILOVER_MS = 2000;
const ROOMS = 10;
const MEMBERS = 1000;
/** @type {Record<string, string>} */
const STATES = { up: 'good', joining: 'wait', draining: 'wait', drained: 'wait', removed: 'wait', unreachable: 'bad' };
const KINDS = { healthy: 'good', degraded: 'wait', down: 'bad' };
const COLORS = 8;

let timer = 0;
let drawnAt = 0;
/** When some partitions became leaderless while the cluster had a quorum; 0 if all have a leader. */
let leaderlessSince = 0;
/** The error of the last action, if it failed. */
let actionError = '';
/** The room whose members are shown. */
let openRoom = '';
/** Counts room requests, so that only the response to the latest one is shown. */
let latestRoomsRequest = 0;

/** @param {number | null} seconds */
function duration(seconds) {
  if (seconds === null) return null;
  /** @type {[number, string][]} */
  const units = [
    [86400, 'd'],
    [3600, 'h'],
    [60, 'min'],
  ];
  const unit = units.find(([size]) => seconds >= size);
  return unit ? `${Math.floor(seconds / unit[0])} ${unit[1]}` : `${seconds} s`;
}

/** @param {number | null} bytes */
const memory = (bytes) => (bytes === null ? null : `${(bytes / 1048576).toFixed(0)} MiB`);

/** @param {any} node @param {number} _ @param {any[]} all */
function nodeRow(node, _, all) {
  const { name } = node;
  const others = all.filter((other) => other.name !== name);
  const left = others.filter(({ state }) => state === 'up').length;
  const missing = others.filter(({ state }) => state === 'unreachable').map((other) => other.name);
  const state = element('span', node.state, `badge ${STATES[node.state] ?? 'unknown'}`);
  const drain = () => {
    const prompt = `Drain ${name}? Its clients and partition leaders move to other nodes.`;
    void runAction(prompt, 'Drain', `/v1/cluster/nodes/${encodeURIComponent(name)}/drain`, 'POST');
  };
  const remove = () => {
    const cost =
      left < 3
        ? `Only ${left} ${left === 1 ? 'node' : 'nodes'} will remain: another node failure would cause an outage.`
        : 'Its replicas will be rebuilt on other nodes.';
    const risk =
      missing.length && !missing.includes(name)
        ? ` Unreachable: ${missing.join(', ')}. Some partitions may be left with one replica, or none.`
        : '';
    const prompt = `Permanently remove ${name} from the cluster? ${cost}${risk} Stop the node afterward: its disk holds the cluster keys.`;
    void runAction(prompt, 'Remove', `/v1/cluster/nodes/${encodeURIComponent(name)}`, 'DELETE');
  };
  return row([
    element('strong', name),
    state,
    element('span', [button('Drain', drain, name), ' ', button('Remove', remove, name)]),
    node.zone ?? '–',
    node.http,
    node.version,
    duration(node.uptime_s),
    node.sessions,
    node.connections,
    node.partitions_led,
    node.partitions_held,
    memory(node.rss_bytes),
  ]);
}

/** @param {string} prompt @param {string} confirmLabel @param {string} path @param {string} method */
async function runAction(prompt, confirmLabel, path, method) {
  if (!(await confirmAction(prompt, confirmLabel))) return;
  try {
    await request(path, method);
    actionError = '';
  } catch (error) {
    actionError = `Request failed: ${message(error)}`;
  }
  notice(actionError);
}

/** @param {any} status */
function ring(status) {
  const names = status.nodes.map((/** @type {any} */ node) => node.name);
  const color = (/** @type {string | null} */ name) => `leader${names.indexOf(name) % COLORS}`;
  byId('ring').replaceChildren(
    ...status.partitions.map((/** @type {any} */ partition) => {
      const { id, leader, healthy } = partition;
      const item = element('li', `${id}`, healthy ? color(leader) : 'bad');
      item.title = healthy
        ? `Partition ${id}: ${leader}`
        : `Partition ${id}: no leader, replicas ${partition.replicas.join(', ')}`;
      return item;
    }),
  );
  byId('legend').replaceChildren(...names.map((/** @type {string} */ name) => element('li', name, color(name))));
  const moves = status.moves.map((/** @type {any} */ move) => {
    const done = `${move.state.replace('_', ' ')}, ${move.done_percent}%`;
    return element('li', `Partition ${move.partition} is moving from ${move.from} to ${move.to}: ${done}`);
  });
  byId('moves').replaceChildren(...moves);
}

/** @param {any} status */
function summary(status) {
  const total = (/** @type {string} */ of) => {
    const known = status.partitions.map((/** @type {any} */ partition) => partition[of]);
    return known.includes(null)
      ? null
      : known.reduce((/** @type {number} */ sum, /** @type {number} */ n) => sum + n, 0);
  };
  const facts = [
    ['Nodes up', status.nodes_up === null ? null : `${status.nodes_up} of ${status.nodes_total}`],
    ['Online', total('online')],
    ['Users', total('users')],
    ['Partitions', `${status.ring.partitions}, ${status.ring.replication} replicas`],
    ['Version', status.version],
    ['Cluster', status.cluster_id],
  ];
  return facts.map(([name, value]) => {
    const shown = value === null ? 'unknown' : value.toLocaleString('en');
    return element('div', [element('dt', name), element('dd', shown, value === null ? 'unknown' : '')]);
  });
}

/** @param {string} text @param {string} kind */
function badge(text, kind) {
  const health = byId('health');
  // Updated only when it changes, so that a screen reader is not interrupted every second.
  if (health.textContent !== text) health.textContent = text;
  health.className = `badge ${kind}`;
  document.title = `Rollcall: ${text}`;
}

/** @param {string} text */
function notice(text) {
  byId('notice').hidden = !text;
  if (text && byId('notice').textContent !== text) byId('notice').textContent = text;
}

/** @param {{detail: string, nodes: string[]}} warning */
const warningItem = ({ detail, nodes }) => element('li', [element('strong', nodes.join(', ')), `: ${detail}`]);

/** @param {any} status */
function show(status) {
  const isLeaderless = status.nodes_up !== null && status.partitions.some((/** @type {any} */ { healthy }) => !healthy);
  leaderlessSince = isLeaderless ? leaderlessSince || Date.now() : 0;
  const { health, spare, problems } = assessHealth(status, isLeaderless && Date.now() - leaderlessSince < FAILOVER_MS);
  badge(health === 'healthy' && !spare ? 'healthy, no spare' : health, KINDS[health]);
  byId('troubles').hidden = !problems.length;
  byId('troubles').className = `notice ${KINDS[health]}`;
  byId('troubles').replaceChildren(...problems.map((text) => element('li', text)));
  // An older node behind the same load balancer reports none.
  const warnings = status.warnings ?? [];
  byId('warnings').hidden = !warnings.length;
  byId('warnings').replaceChildren(...warnings.map(warningItem));
  byId('summary').replaceChildren(...summary(status));
  replaceContent('nodes', status.nodes.map(nodeRow));
  ring(status);
  byId('enter').hidden = true;
  byId('forget').hidden = byId('cluster').hidden = false;
}

/** @param {any} room */
function roomItem({ room, total }) {
  const open = button(room, () => {
    openRoom = room === openRoom ? '' : room;
    void refreshRooms();
  });
  open.setAttribute('aria-expanded', `${room === openRoom}`);
  return element('li', [open, ` ${total.toLocaleString('en')}`]);
}

/** @param {string} room @param {any} member */
function memberRow(room, { user: id, device, state, since }) {
  const remove = async () => {
    const prompt = `Remove ${id} from ${room} on all devices? They can rejoin if their token permits the room.`;
    const path = `/v1/rooms/${encodeURIComponent(room)}/users/${encodeURIComponent(id)}`;
    await runAction(prompt, 'Remove', path, 'DELETE');
    await refreshRooms();
  };
  const shown = element('span', JSON.stringify(state), 'state');
  return row([id, device, shown, user.time(since), button('Remove', () => void remove(), id)]);
}

/** Shows the largest rooms, and the listed members of the selected one. */
async function refreshRooms() {
  const requestId = ++latestRoomsRequest;
  const room = openRoom;
  try {
    const [{ rooms }, inside] = await Promise.all([
      request(`/v1/rooms?limit=${ROOMS}`),
      room ? request(`/v1/rooms/${encodeURIComponent(room)}?limit=${MEMBERS}`) : null,
    ]);
    if (requestId !== latestRoomsRequest) return;
    const members = inside?.members ?? [];
    byId('rooms-part').hidden = !rooms.length;
    replaceContent('rooms', rooms.map(roomItem));
    byId('members-part').hidden = !members.length;
    replaceContent(
      'members',
      members.map((/** @type {any} */ member) => memberRow(room, member)),
    );
    const [total, listed] = [inside?.total ?? 0, members.length].map((count) => count.toLocaleString('en'));
    byId('room').textContent = inside ? `Members of ${room}: ${total} (${listed} shown).` : '';
    if (!inside?.total) openRoom = '';
  } catch (error) {
    // Problems with the cluster or the token are reported by the status poll.
    if (requestId === latestRoomsRequest) byId('room').textContent = `Cannot load rooms: ${message(error)}`;
  }
}

/** @param {string} reason */
function signOut(reason) {
  clearTimeout(timer);
  setToken('');
  plots.clear();
  for (const id of ['found', 'rooms', 'room', 'members']) byId(id).replaceChildren();
  [drawnAt, actionError, openRoom] = [0, '', ''];
  latestRoomsRequest += 1;
  byId('rooms-part').hidden = true;
  byId('enter').hidden = false;
  byId('forget').hidden = byId('cluster').hidden = true;
  badge('not connected', 'unknown');
  notice(reason);
  byId('token').focus();
}

/** @param {unknown} error */
const message = (error) => (error instanceof Error ? error.message : String(error));

async function refresh() {
  clearTimeout(timer);
  try {
    show(await request('/v1/cluster/status'));
    if (Date.now() - drawnAt >= PLOTS_AND_ROOMS_EVERY_MS) {
      drawnAt = Date.now();
      // Not awaited: a room whose home is moving must not delay the status.
      void refreshRooms();
      // An older node has no statistics endpoint. The status is shown anyway.
      await plots.draw().catch((error) => {
        if (error instanceof AuthError || error.name === 'AbortError') throw error;
      });
    }
    notice(actionError);
  } catch (error) {
    if (error instanceof AuthError) return signOut(error.message);
    if (error instanceof DOMException && error.name === 'AbortError') return;
    badge('no response', 'bad');
    notice(`No response: ${message(error)}. The data shown may be out of date. Retrying.`);
  }
  timer = setTimeout(() => void refresh(), STATUS_EVERY_MS);
}

byId('enter').addEventListener('submit', (event) => {
  event.preventDefault();
  const input = /** @type {HTMLInputElement} */ (byId('token'));
  const text = input.value.trim();
  // Tokens are visible ASCII; anything else is not valid in a header.
  if (!/^[\x21-\x7e]+$/.test(text)) return signOut('Invalid token format.');
  input.value = '';
  setToken(text);
  notice('');
  void refresh();
});
byId('forget').addEventListener('click', () => signOut(''));
byId('find').addEventListener('submit', (event) => {
  event.preventDefault();
  void user.show(/** @type {HTMLInputElement} */ (byId('user')).value.trim());
});
if (hasToken()) void refresh();
