"""Upgrades the Debian package on three machines with systemd, after an attempt to do it node by node."""

import secrets
from pathlib import Path
from typing import Any

from checks.podman import podman
from checks.units import CONFIG, boot, shell
from checks.upgrades import Writes, assert_upgraded, wait_for_advice

NETWORK = "machines"
SUBNET = "10.90.0"
ADDRESSES = {f"n{number}": f"{SUBNET}.1{number}" for number in (1, 2, 3)}
SETTINGS = """
[node]
name = "{name}"
data_dir = "/var/lib/rollcall"
[http]
listen = "0.0.0.0:7700"
advertise = "{address}:7700"
[peer]
listen = "{address}:7701"
[cluster]
join = {join}
key_file = "/etc/rollcall/cluster.key"
[auth]
key_file = "/etc/rollcall/auth.key"
"""
# Keeps the edited configuration file, as an operator does when dpkg asks.
INSTALL = "apt-get install --yes --option Dpkg::Options::=--force-confold"


def on_all(script: str, **options: Any) -> None:
    for name in ADDRESSES:
        shell(script, name, **options)


def form_cluster() -> None:
    on_all(f"{INSTALL} /previous.deb")
    for key in ("auth", "cluster"):
        on_all(f"install -o rollcall -m 0400 <(echo {secrets.token_hex()}) /etc/rollcall/{key}.key")
    join = [f"{address}:7701" for address in ADDRESSES.values()]
    for name, address in ADDRESSES.items():
        shell(f"cat >{CONFIG} <<'END'{SETTINGS.format(name=name, address=address, join=join)}END", name)
    on_all("systemctl enable --now rollcall")
    wait_healthy()


def wait_healthy() -> None:
    assert "healthy, 3 of 3" in shell("rollcall status --wait 80s --expect-nodes 3", "n1")


def rolling_attempt(writes: Writes) -> None:
    """The package restarts one node, which waits. The others keep serving, and the node can go back."""
    assert "Stop all nodes" in shell(f"{INSTALL} /rollcall.deb", "n3")
    wait_for_advice(lambda: shell("journalctl -u rollcall", "n3"))
    writes.add()
    assert shell("systemctl show --value --property=NRestarts rollcall", "n3") == "0"
    shell("systemctl is-active rollcall", "n3")
    shell(f"{INSTALL} --allow-downgrades /previous.deb", "n3")
    wait_healthy()


def upgrade() -> None:
    """The steps of docs/operations/upgrade.md."""
    shell("rollcall backup /users.backup && rollcall restore --check /users.backup", "n1")
    on_all("dpkg-deb --extract /rollcall.deb /tmp/rollcall-new")
    on_all(f"runuser -u rollcall -- /tmp/rollcall-new/usr/bin/rollcall config --check --config {CONFIG}")
    on_all("systemctl stop rollcall")
    on_all(f"{INSTALL} /rollcall.deb")
    on_all("systemctl is-active rollcall", status=3)
    on_all("systemctl start rollcall")
    wait_healthy()


def package_upgrade(artifacts: Path, previous: Path, work: Path, cgroup: str) -> None:
    [package], [previous_package] = artifacts.glob("*.deb"), previous.glob("*.deb")
    volumes = [f"--volume={package}:/rollcall.deb:ro", f"--volume={previous_package}:/previous.deb:ro"]
    podman("network", "create", f"--subnet={SUBNET}.0/24", "--disable-dns", NETWORK)
    for name, address in ADDRESSES.items():
        boot(name, cgroup, f"--network={NETWORK}", f"--ip={address}", *volumes)
    try:
        form_cluster()
        writes = Writes(f"http://{ADDRESSES['n1']}:7700", shell("rollcall token ops --scope service", "n1"))
        writes.add()
        rolling_attempt(writes)
        upgrade()
        assert_upgraded(shell("rollcall status --json", "n1"))
        writes.verify()
    finally:
        for name in ADDRESSES:
            (work / f"journal-{name}.log").write_text(shell("journalctl", name))
        podman("rm", "--force", "--time=0", *ADDRESSES)
