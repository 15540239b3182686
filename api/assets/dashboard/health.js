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
 * @param {boolean} [isFailover] Whether leaderless partitions may still be in a normal failover.
 * @returns {{health: 'healthy' | 'degraded' | 'down', spare: boolean, problems: string[]}}
 */
export function assessHealth(status, isFailover = false) {
  const removed = status.nodes_up === null && status.nodes.find(({ state }) => state === 'removed');
  if (removed) {
    const problem = `${removed.name} was removed from the cluster and receives no updates. Stop it, and open the dashboard of another node.`;
    return { health: 'down', spare: true, problems: [problem] };
  }
  const missing = status.nodes.filter(({ state }) => state === 'unreachable' || state === 'unknown');
  const leaderless = status.partitions.filter(({ healthy }) => !healthy).length;
  // A replica that is still being built is a learner: it has no vote and may be incomplete.
  const isVoter = (/** @type {number} */ id, /** @type {string} */ node) =>
    !status.moves.some(({ partition, to }) => partition === id && to === node);
  const lacking = status.partitions.filter(
    ({ id, replicas }) => replicas.filter((node) => isVoter(id, node)).length < status.ring.replication,
  ).length;
  const problems = [];
  if (status.nodes_up === null) {
    problems.push(
      leaderless
        ? 'This node cannot reach a majority of the nodes. Open the dashboard of another node. If a majority is permanently lost, see rollcall repair --help.'
        : 'The placement group has no leader. Until one is elected, nodes cannot join or be replaced, and replicas cannot move.',
    );
  }
  const isDrained = (/** @type {NodeStatus} */ { state }) => state === 'draining' || state === 'drained';
  const rejectsClients =
    status.nodes.some(isDrained) && !status.nodes.some(({ state }) => state === 'up' || state === 'joining');
  if (rejectsClients) {
    problems.push('All remaining nodes are drained and reject new clients. Restart one to end its drain.');
  }
  if (missing.length) {
    const names = missing.map(({ name }) => name).join(', ');
    const isMinority = missing.length * 2 < status.nodes.length;
    const or = status.nodes_up !== null && isMinority ? '; remove any that are permanently lost' : '';
    problems.push(`Unreachable: ${names}. Start any stopped nodes${or}.`);
  }
  if (isFailover) {
    problems.push(`Partitions failing over: ${leaderless}.`);
  } else if (leaderless && status.nodes_up !== null) {
    problems.push(`Unavailable partitions: ${leaderless}. They recover once a majority of their replicas is running.`);
  }
  const joining = status.nodes.filter(({ state }) => state === 'joining').map(({ name }) => name);
  if (joining.length) problems.push(`Joining: ${joining.join(', ')}. Replicas are rebalanced automatically.`);
  if (lacking) problems.push(`Under-replicated partitions: ${lacking}. Replicas are rebuilt automatically.`);
  const behind = status.partitions.filter(isBehind).length;
  if (behind) problems.push(`Partitions with a replica that is catching up: ${behind}.`);
  const weak = weakZones(status);
  const health =
    (leaderless && !isFailover) || rejectsClients
      ? 'down'
      : problems.length || !status.healthy
        ? 'degraded'
        : 'healthy';
  if (weak.length) {
    problems.push(`Losing zone ${weak.join(' or ')} would make some partitions unavailable. Use three zones.`);
  }
  const spare = status.ring.replication >= 3 && status.nodes.filter(({ state }) => state === 'up').length >= 2;
  return { health, spare, problems };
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
