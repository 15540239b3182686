"""Runs Podman with its own settings and storage. Needs private mount and PID namespaces."""

import os
import subprocess
from pathlib import Path
from typing import Any

from commands import run, tool

# crun rejects hybrid cgroups, and the default limits may exceed those of this machine.
CONTAINERS_CONF = """
[containers]
default_ulimits = []
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
[network]
network_backend = "netavark"
network_config_dir = "{work}/networks"
"""
STORAGE_CONF = """
[storage]
driver = "overlay"
graphroot = "{work}/storage"
runroot = "/run/containers/storage"
"""


def podman(*arguments: object, **options: Any) -> str:
    """Returns standard output."""
    return run("podman", *arguments, stderr=subprocess.PIPE, **options).strip()


def inspect(container: str, template: str) -> str:
    return podman("container", "inspect", "--format", template, container)


def isolate_podman(work: Path) -> None:
    for program in ("podman", "runc", "iptables"):
        tool(program, program)
    for variable, text in (("CONTAINERS_CONF", CONTAINERS_CONF), ("CONTAINERS_STORAGE_CONF", STORAGE_CONF)):
        file = work / variable.lower()
        file.write_text(text.format(work=work))
        os.environ[variable] = str(file)
    # /etc/resolv.conf may be a link into /run.
    resolvers = Path("/etc/resolv.conf").resolve()
    name_servers = resolvers.read_text()
    for directory in ("/run", "/dev/shm"):
        run("mount", "--types=tmpfs", "tmpfs", directory)
    if not resolvers.exists():
        resolvers.parent.mkdir(parents=True, exist_ok=True)
        resolvers.write_text(name_servers)
