"""Runs three nodes under steady churn while their clocks jump by days, and checks that their usage levels off."""

import argparse
import asyncio
import base64
import json
import os
import secrets
import subprocess
import sys
import time
from collections import Counter
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

from local_cluster import Cluster, Node, local_cluster
from residents import Residents
from soak_chart import chart
from soak_load import DAYS, DELETED, INACTIVE_S, RETURNED, Load
from soak_trend import DESCRIPTORS, DISK, LATENCY, MEASURES, MEMORY, USERS, Sample, quantile

SAMPLE_S = 10
# After this many samples, the clocks jump by a day: the lifetime of a tombstone.
SAMPLES_PER_DAY = 12
MIB = 1 << 20
RETENTION = f"""
    retention.user_prefix = "guest-"
    retention.inactive_s = {INACTIVE_S}
    limits.history_age_s = 60
    cluster.erase_within_s = 120
"""
# Without these, a run has not tested what it should.
REQUIRED = (DAYS, DELETED, RETURNED, "status writes", "gateways", "presence.changed webhooks", "room.changed webhooks")


def start_receiver(cluster: Cluster, counts: Counter[str]) -> str:
    """Starts a receiver of webhooks, and returns the settings for it."""

    class Receiver(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_POST(self) -> None:
            # The SDK's verification would reject the timestamp, which is days ahead.
            event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            counts[f"{event['type']} webhooks"] += 1
            self.send_response_only(204)
            self.end_headers()

    server = ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
    Thread(target=server.serve_forever, daemon=True).start()
    secret = cluster.write("webhook.secret", f"whsec_{base64.b64encode(secrets.token_bytes(32)).decode()}")
    return f"""
        [[webhooks]]
        name = "soak"
        url = "http://127.0.0.1:{server.server_port}/"
        secret_file = "{secret}"
        events = ["presence", "rooms"]
        rooms = ["room-*"]
    """


def set_clocks(cluster: Cluster, days: int) -> str:
    return cluster.write("clock", f"+{days}d\n")


def usage(cluster: Cluster, node: Node) -> Sample:
    if node.process.poll() is not None:
        raise RuntimeError(f"{node.name} has exited; see {cluster.logs}")
    process, disk_bytes = Path(f"/proc/{node.process.pid}"), 0
    for folder, _, files in os.walk(cluster.folder / node.name):
        for name in files:
            with suppress(FileNotFoundError):
                disk_bytes += Path(folder, name).stat().st_blocks * 512
    resident_pages = int((process / "statm").read_text().split()[1])
    return {
        f"{MEMORY.key} {node.name}": resident_pages * os.sysconf("SC_PAGE_SIZE") / MIB,
        f"{DISK.key} {node.name}": disk_bytes / MIB,
        f"{DESCRIPTORS.key} {node.name}": len(os.listdir(process / "fd")),
    }


async def take_sample(cluster: Cluster, load: Load) -> Sample:
    latencies_ms, load.latencies_ms = load.latencies_ms, []
    if not latencies_ms:
        load.failures += 1
        print(f"FAILED: no delivery for {SAMPLE_S} s")
    sample = {LATENCY.key: quantile(latencies_ms or [SAMPLE_S * 1_000], 0.99), USERS.key: 0}
    try:
        sample[USERS.key] = sum(partition["users"] or 0 for partition in (await cluster.status())["partitions"])
    except (AssertionError, OSError) as error:
        load.failures += 1
        print(f"FAILED: status: {error}")
    for node in cluster.nodes:
        sample |= await asyncio.to_thread(usage, cluster, node)
    return sample


def log_file_sizes(cluster: Cluster, minutes: float) -> None:
    """The data directories are deleted at the end, so only this log shows which files have grown."""
    with (cluster.logs / "files.log").open("a") as log:
        print(f"minute {minutes:.0f}", file=log, flush=True)
        subprocess.run(["du", "-ak", "."], cwd=cluster.folder, stdout=log, stderr=log)


def save(samples: list[Sample], output: Path) -> None:
    rows = [",".join(samples[0]), *(",".join(f"{value:.2f}" for value in sample.values()) for sample in samples)]
    (output / "samples.csv").write_text("\n".join(rows) + "\n")
    (output / "soak.svg").write_text(chart(samples))


async def observe(cluster: Cluster, load: Load, minutes: int) -> list[Sample]:
    samples, started = [], time.monotonic()
    for number in range(1, minutes * 60 // SAMPLE_S + 1):
        await asyncio.sleep(started + number * SAMPLE_S - time.monotonic())
        samples.append({"minutes": number * SAMPLE_S / 60} | await take_sample(cluster, load))
        if number % SAMPLES_PER_DAY == 0:
            print(", ".join(f"{name} {value:.0f}" for name, value in samples[-1].items()))
            save(samples, cluster.logs)
            await asyncio.to_thread(log_file_sizes, cluster, samples[-1]["minutes"])
            set_clocks(cluster, number // SAMPLES_PER_DAY)
    save(samples, cluster.logs)
    return samples


def report(samples: list[Sample], load: Load, residents: Residents) -> bool:
    checks = {f"{load.counts[name]:,} {name}": load.counts[name] > 0 for name in sorted({*REQUIRED, *load.counts})}
    checks[f"{load.failures} failed actions"] = not load.failures
    checks[f"{len(residents.shown_offline)} connected users shown offline"] = not residents.shown_offline
    for measure in MEASURES:
        for name, values in measure.columns(samples).items():
            middle, last = measure.levels(values)
            checks[f"{name}: {middle:.1f} in the middle third, {last:.1f} in the last"] = measure.levels_off(values)
    for line, passed in checks.items():
        print(f"{'ok' if passed else 'FAILED':7}{line}")
    return all(checks.values())


async def run(cluster: Cluster, faketime: Path, options: argparse.Namespace) -> bool:
    residents = Residents(cluster, [node.http for node in cluster.nodes], options.residents)
    load = Load(cluster, residents)
    settings = RETENTION + start_receiver(cluster, load.counts)
    clock = {"FAKETIME_TIMESTAMP_FILE": set_clocks(cluster, 0), "FAKETIME_CACHE_DURATION": "1"}
    for node in cluster.nodes:
        cluster.start(node, settings, LD_PRELOAD=str(faketime), FAKETIME_DONT_FAKE_MONOTONIC="1", **clock)
    for node in cluster.nodes:
        await cluster.wait_healthy(node, len(cluster.nodes))
    async with residents.connected(), asyncio.TaskGroup() as group:
        running = group.create_task(load.run(options.writes, options.guests))
        samples = await observe(cluster, load, options.minutes)
        running.cancel()
        return report(samples, load, residents)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--minutes", type=int, default=90, help="the duration, of which a third is warm-up")
    parser.add_argument("--residents", type=int, default=600, help="users who stay connected")
    parser.add_argument("--writes", type=int, default=50, help="status writes per second")
    parser.add_argument("--guests", type=int, default=10, help="new guests per second")
    parser.add_argument("--output", type=Path, default=Path("target/soak"), help="for soak.svg, samples.csv and logs")
    options = parser.parse_args()
    if options.minutes < 3 or min(options.residents, options.writes, options.guests) < 1:
        parser.error("--minutes must be at least 3, and the other numbers positive")
    faketime = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    if not faketime:
        parser.error("libfaketime is missing: install the Debian package of that name")
    with local_cluster(3, options.output) as cluster:
        passed = asyncio.run(run(cluster, faketime, options))
    print(f"{'passed' if passed else 'FAILED'}; the chart is {options.output / 'soak.svg'}")
    return int(not passed)


if __name__ == "__main__":
    sys.exit(main())
