"""Runs the images, compose.yml and the Debian package under Podman. Started by `deploy/check-release`."""

import ctypes
import os
import sys
from pathlib import Path

from checks.compose import compose_file, compose_upgrade
from checks.images import NODE_IMAGE, build_images
from checks.package_upgrade import package_upgrade
from checks.podman import inspect, isolate_podman, podman
from checks.units import debian_package
from checks.upgrades import previous_artifacts
from commands import run

CLONE_NEWNET = 0x40000000


def leave_network(work: Path) -> None:
    """Enters a new network namespace, so that ports are free and Podman's firewall rules end with this process."""
    assert ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
    run("ip", "link", "set", "lo", "up")
    # Podman passes this machine's name servers on to the containers.
    (work / "resolv.conf").write_text("nameserver 127.0.0.1\n")
    run("mount", "--bind", work / "resolv.conf", "/etc/resolv.conf")


def single_node(image: str, cgroup: str, has_health_check: bool) -> None:
    """The image runs a node with its defaults, which stops cleanly on SIGTERM."""
    node = podman("run", "--detach", "--pull=never", "--network=none", f"--cgroup-parent={cgroup}", image)
    assert "healthy, 1 of 1" in podman("exec", node, "rollcall", "status", "--wait", "1m")
    assert "wrote" in podman("exec", node, "rollcall-backup", "/var/lib/rollcall")
    if has_health_check:
        podman("healthcheck", "run", node)
    podman("stop", "--time=60", node)
    assert inspect(node, "{{.State.ExitCode}}") == "0", run("podman", "logs", node)


def dockerfile(cgroup: str) -> None:
    single_node(NODE_IMAGE, cgroup, has_health_check=True)
    options = ["--network=none", f"--cgroup-parent={cgroup}", "--entrypoint=sleep"]
    without_server = podman("run", "--detach", *options, NODE_IMAGE, "infinity")
    assert "unhealthy" in podman("healthcheck", "run", without_server, status=1)


def released_image(artifacts: Path, cgroup: str) -> None:
    [archive] = artifacts.glob("*.oci.tar")
    single_node(podman("pull", "--quiet", f"oci-archive:{archive}"), cgroup, has_health_check=False)


def main(artifacts: Path, work: Path, cgroup: str) -> None:
    """`cgroup` is the parent of all containers. The caller removes it."""
    previous = previous_artifacts()
    isolate_podman(work)
    print(podman("--version"))
    build_images(artifacts, previous, work, cgroup)
    leave_network(work)
    dockerfile(cgroup)
    print("ok       dockerfile")
    released_image(artifacts, cgroup)
    print("ok       released_image")
    compose_file(work, cgroup)
    print("ok       compose_file")
    compose_upgrade(work, cgroup)
    print("ok       compose_upgrade")
    debian_package(artifacts, work, cgroup)
    package_upgrade(artifacts, previous, work, cgroup)
    print("ok       package_upgrade")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3])
