"""Follows the runbooks for a rolling restart and a new node behind HAProxy, and checks each rebalance."""

import argparse
import asyncio
import re
import shutil
import sys
import time
from collections import Counter
from pathlib import Path

from local_cluster import DEADLINE_S, Cluster, Node, free_address, local_cluster, until
from residents import Residents

SETTINGS = 'http.trusted_proxies = ["127.0.0.1/32"]'
DEVIATION_MAX = 0.15
# Longer than the default grace period, after which a lost session would show.
SETTLE_S = 20
# Two of the balancer's health checks.
HEALTH_CHECKS_S = 2
SPARE_CONNECTIONS = 200


def start_balancer(cluster: Cluster, sockets: int) -> str:
    """Starts HAProxy with the deployed configuration and a fourth server, and returns its address."""
    config = Path("deploy/haproxy.cfg").read_text() + '    server n4 "${N4}" port "${N4_OPS_PORT}"\n'
    address = free_address()
    # No name is resolved.
    variables = {"BIND": address, "NAMESERVER": address, "MAXCONN": str(sockets + SPARE_CONNECTIONS)}
    for node in cluster.nodes:
        variables |= {node.name.upper(): node.http, f"{node.name.upper()}_OPS_PORT": node.ops.partition(":")[2]}
    cluster.spawn("haproxy", ["haproxy", "-db", "-f", cluster.write("haproxy.cfg", config)], **variables)
    return address


async def start_node(cluster: Cluster, node: Node, nodes: int) -> None:
    cluster.start(node, SETTINGS)
    await cluster.wait_healthy(node, nodes)
    await asyncio.sleep(HEALTH_CHECKS_S)


async def stop_node(node: Node, residents: Residents) -> None:
    """Also waits until its clients are elsewhere. Otherwise they would return, and leave nothing to rebalance."""
    node.process.terminate()
    await asyncio.to_thread(node.process.wait, DEADLINE_S)
    await until(f"{node.name} has no clients", lambda: node.name not in residents.nodes.values())
    await residents.wait_connected()


async def start_rebalance(cluster: Cluster) -> int:
    """Returns how many sockets move. It retries, because the cluster may still be recovering from a restart."""
    async with asyncio.timeout(DEADLINE_S):
        while (result := await cluster.command(cluster.nodes[0], "rebalance")).returncode:
            print(f"  {result.stderr.strip()}")
            await asyncio.sleep(10)
    print(f"  {result.stdout.strip()}")
    moving = re.match(r"moving (\d+)", result.stdout)
    return int(moving[1]) if moving else 0


async def check_rebalance(cluster: Cluster, residents: Residents, nodes: list[Node]) -> bool:
    def sockets() -> list[int]:
        counts = Counter(residents.nodes.values())
        return [counts[node.name] for node in nodes]

    await residents.wait_connected()
    print(f"  before: {sockets()}")
    residents.disconnects.clear()
    moving, started = await start_rebalance(cluster), time.monotonic()
    await until(f"{moving} sockets are closed", lambda: residents.disconnects.total() >= moving)
    await residents.wait_connected()
    took_s = time.monotonic() - started
    await asyncio.sleep(SETTLE_S)
    deviation = max(abs(count * len(nodes) / len(residents.users) - 1) for count in sockets())
    print(f"  after {took_s:.1f} s: {sockets()}, within {deviation:.1%} of even")
    faults = {
        "closed beyond those announced": residents.disconnects.total() - moving,
        "closed twice": residents.disconnects.total() - len(residents.disconnects),
        "sessions lost": residents.lost_sessions,
        "shown offline": len(residents.shown_offline),
    }
    print("  " + ", ".join(f"{count} {fault}" for fault, count in faults.items()))
    return moving > 0 and deviation <= DEVIATION_MAX and not any(faults.values())


async def run(cluster: Cluster, sockets: int) -> bool:
    *founders, newcomer = cluster.nodes
    residents = Residents(cluster, [start_balancer(cluster, sockets)], sockets)
    await asyncio.gather(*(start_node(cluster, node, len(founders)) for node in founders))
    async with residents.connected():
        print("rolling restart")
        for node in founders:
            await stop_node(node, residents)
            await start_node(cluster, node, len(founders))
        passed = await check_rebalance(cluster, residents, founders)
        print("new node")
        await start_node(cluster, newcomer, len(cluster.nodes))
        return await check_rebalance(cluster, residents, cluster.nodes) and passed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--sockets", type=int, default=9_000, help="HAProxy needs two file descriptors for each")
    parser.add_argument("--output", type=Path, default=Path("target/rebalance"), help="the directory for logs")
    options = parser.parse_args()
    if options.sockets < 100:
        parser.error("--sockets must be at least 100")
    if not shutil.which("haproxy"):
        parser.error("haproxy is not on the PATH")
    with local_cluster(4, options.output) as cluster:
        passed = asyncio.run(run(cluster, options.sockets))
    print("passed" if passed else "FAILED")
    return int(not passed)


if __name__ == "__main__":
    sys.exit(main())
