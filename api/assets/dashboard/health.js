// Says how a cluster is, in the words of `rollcall status`.

/**
 * @typedef {{name: string, state: string, zone: string | null}} NodeStatus
 * @typedef {{id: number, leader: string | null, replicas: string[], healthy: boolean, committed: number | null,
 *   applied: Record<string, number | null>}} PartitionStatus
 * @typedef {{healthy: boolean, nodes_up: number | null, ring: {replication: number}, nodes: NodeStatus[],
 *   partitions: PartitionStatus[], moves: {partition: number, to: string | null}[]}} ClusterStatus
 */

/**
 * How the cluster is, and what is wrong: one sentence each, with what to do.
 * @param {ClusterStatus} status
 * @param {boolean} [isHandOver] Whether other nodes may just be taking over partitions that have no leader.
 * @returns {{word: 'healthy' | 'degraded' | 'down', spare: boolean, troubles: string[]}}
 */
export function judge(status, isHandOver = false) {
  const removed = status.nodes_up === null && status.nodes.find(({ state }) => state === 'removed');
  if (removed) {
    const told = `${removed.name} was removed from the cluster, and hears no more of it. Stop it, and open the dashboard of another node.`;
    return { word: 'down', spare: true, troubles: [told] };
  }
  const missing = status.nodes.filter(({ state }) => state === 'unreachable' || state === 'unknown');
  const unled = status.partitions.filter(({ healthy }) => !healthy).length;
  // A replica that is still being built has no vote, and may lack anything.
  const isBuilt = (/** @type {number} */ id, /** @type {string} */ node) =>
    !status.moves.some(({ partition, to }) => partition === id && to === node);
  const short = status.partitions.filter(
    ({ id, replicas }) => replicas.filter((node) => isBuilt(id, node)).length < status.ring.replication,
  ).length;
  const troubles = [];
  if (status.nodes_up === null) {
    troubles.push(
      unled
        ? 'This node does not reach most of the others. Open the dashboard of another one. If most are lost for good, see rollcall repair --help.'
        : 'Nobody leads the cluster: until somebody does, no node joins, moves or is replaced.',
    );
  }
  const isDrained = (/** @type {NodeStatus} */ { state }) => state === 'draining' || state === 'drained';
  const refusesClients =
    status.nodes.some(isDrained) && !status.nodes.some(({ state }) => state === 'up' || state === 'joining');
  if (refusesClients) {
    troubles.push('Every node that is left was drained, and refuses new clients. Restart one to end its drain.');
  }
  if (missing.length) {
    const names = missing.map(({ name }) => name).join(', ');
    const isMinority = missing.length * 2 < status.nodes.length;
    const or = status.nodes_up !== null && isMinority ? '; remove what is lost for good' : '';
    troubles.push(`Not reached: ${names}. Start what does not run${or}.`);
  }
  if (isHandOver) {
    troubles.push(`Partitions that change hands: ${unled}.`);
  } else if (unled && status.nodes_up !== null) {
    troubles.push(`Partitions that cannot serve their users: ${unled}. They go on once most of their replicas run.`);
  }
  const joining = status.nodes.filter(({ state }) => state === 'joining').map(({ name }) => name);
  if (joining.length) troubles.push(`Joining: ${joining.join(', ')}. Replicas are spread to it by themselves.`);
  if (short) troubles.push(`Partitions short of replicas: ${short}. They are rebuilt by themselves.`);
  const behind = status.partitions.filter(isBehind).length;
  if (behind) troubles.push(`Partitions with a replica that is catching up: ${behind}.`);
  const weak = weakZones(status);
  const word =
    (unled && !isHandOver) || refusesClients ? 'down' : troubles.length || !status.healthy ? 'degraded' : 'healthy';
  if (weak.length) {
    troubles.push(`The loss of zone ${weak.join(' or ')} would stop some partitions. Run nodes in three zones.`);
  }
  const spare = status.ring.replication >= 3 && status.nodes.filter(({ state }) => state === 'up').length >= 2;
  return { word, spare, troubles };
}

/** How many entries a replica may lack. Nodes report at different moments. */
const BEHIND_MAX = 10000;

/** @param {PartitionStatus} partition */
const isBehind = ({ committed, applied }) =>
  committed !== null && Object.values(applied).some((at) => at !== null && at + BEHIND_MAX < committed);

/**
 * The zones that have most replicas of some partition.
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
