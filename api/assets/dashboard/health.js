// Assesses the health of a cluster, with the same terms as `rollcall status`.

/**
 * @typedef {{name: string, state: string, zone: string | null}} NodeStatus
 * @typedef {{id: number, leader: string | null, replicas: string[], healthy: boolean, committed: number | null,
 *   applied: Record<string, number | null>}} PartitionStatus
 * @typedef {{healthy: boolean, nodes_up: number | null, ring: {replication: number}, nodes: NodeStatus[],
 *   partitions: PartitionStatus[], moves: {partition: number, to: string | null}[]}} ClusterStatus
 */

/**
 * The health of the cluster and its problems, each with a suggested action.
 * @param {ClusterStatus} status
 * @param {boolean} [isHandOver] Whether leaderless partitions may still be in a normal failover.
 * @returns {{word: 'healthy' | 'degraded' | 'down', spare: boolean, troubles: string[]}}
 */
export function judge(status, isHandOver = false) {
  const removed = status.nodes_up === null && status.nodes.find(({ state }) => state === 'removed');
  if (removed) {
    const told = `${removed.name} was removed from the cluster and receives no updates. Stop it, and open the dashboard of another node.`;
    return { word: 'down', spare: true, troubles: [told] };
  }
  const missing = status.nodes.filter(({ state }) => state === 'unreachable' || state === 'unknown');
  const unled = status.partitions.filter(({ healthy }) => !healthy).length;
  // A replica that is still being built is a learner: it has no vote and may be incomplete.
  const isBuilt = (/** @type {number} */ id, /** @type {string} */ node) =>
    !status.moves.some(({ partition, to }) => partition === id && to === node);
  const short = status.partitions.filter(
    ({ id, replicas }) => replicas.filter((node) => isBuilt(id, node)).length < status.ring.replication,
  ).length;
  const troubles = [];
  if (status.nodes_up === null) {
    troubles.push(
      unled
        ? 'This node cannot reach a majority of the nodes. Open the dashboard of another node. If a majority is permanently lost, see rollcall repair --help.'
        : 'The placement group has no leader. Until one is elected, nodes cannot join or be replaced, and replicas cannot move.',
    );
  }
  const isDrained = (/** @type {NodeStatus} */ { state }) => state === 'draining' || state === 'drained';
  const refusesClients =
    status.nodes.some(isDrained) && !status.nodes.some(({ state }) => state === 'up' || state === 'joining');
  if (refusesClients) {
    troubles.push('All remaining nodes are drained and reject new clients. Restart one to end its drain.');
  }
  if (missing.length) {
    const names = missing.map(({ name }) => name).join(', ');
    const isMinority = missing.length * 2 < status.nodes.length;
    const or = status.nodes_up !== null && isMinority ? '; remove any that are permanently lost' : '';
    troubles.push(`Unreachable: ${names}. Start any stopped nodes${or}.`);
  }
  if (isHandOver) {
    troubles.push(`Partitions failing over: ${unled}.`);
  } else if (unled && status.nodes_up !== null) {
    troubles.push(`Unavailable partitions: ${unled}. They recover once a majority of their replicas is running.`);
  }
  const joining = status.nodes.filter(({ state }) => state === 'joining').map(({ name }) => name);
  if (joining.length) troubles.push(`Joining: ${joining.join(', ')}. Replicas are rebalanced automatically.`);
  if (short) troubles.push(`Under-replicated partitions: ${short}. Replicas are rebuilt automatically.`);
  const behind = status.partitions.filter(isBehind).length;
  if (behind) troubles.push(`Partitions with a replica that is catching up: ${behind}.`);
  const weak = weakZones(status);
  const word =
    (unled && !isHandOver) || refusesClients ? 'down' : troubles.length || !status.healthy ? 'degraded' : 'healthy';
  if (weak.length) {
    troubles.push(`Losing zone ${weak.join(' or ')} would make some partitions unavailable. Use three zones.`);
  }
  const spare = status.ring.replication >= 3 && status.nodes.filter(({ state }) => state === 'up').length >= 2;
  return { word, spare, troubles };
}

/** How many log entries a replica may lag behind. Nodes report at different moments. */
const BEHIND_MAX = 10000;

/** @param {PartitionStatus} partition */
const isBehind = ({ committed, applied }) =>
  committed !== null && Object.values(applied).some((at) => at !== null && at + BEHIND_MAX < committed);

/**
 * The zones that hold a majority of the replicas of some partition.
 * @param {ClusterStatus} status
 */
function weakZones(status) {
  const zoneOf = new Map(status.nodes.map(({ name, zone }) => [name, zone]));
  const zones = new Set(status.nodes.map(({ zone }) => zone).filter((zone) => zone !== null));
  return [...zones].filter((zone) =>
    status.partitions.some(({ replicas }) => {
      const there = replicas.filter((name) => zoneOf.get(name) === zone).length;
      return there * 2 > replicas.length;
    }),
  );
}
