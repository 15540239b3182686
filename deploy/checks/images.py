"""Builds the images of `deploy/check-release containers`. Debian's packages stand in for those of a registry."""

import re
from pathlib import Path

import yaml

from checks.debian_system import bootstrap
from checks.podman import podman
from commands import ROOT, run

DOCKERFILE = ROOT / "deploy/Dockerfile"
COMPOSE_FILE = ROOT / "deploy/compose.yml"
# Where Docker looks for an image without a registry in its name.
LIBRARY = "docker.io/library"
NODE_IMAGE = f"{LIBRARY}/rollcall"
PREVIOUS_IMAGE = f"{NODE_IMAGE}:previous"
SYSTEMD_IMAGE = "localhost/systemd"
INSTALL = "RUN apt-get update && apt-get install --yes --no-install-recommends"
# The user and the path are those of HAProxy's official image.
HAPROXY = f"""
{INSTALL} haproxy
USER haproxy
CMD ["haproxy", "-W", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"]
"""
# With the dependencies of the Debian package, which is installed without a network.
SYSTEMD = f"""
{INSTALL} systemd adduser ca-certificates procps rclone
CMD ["/lib/systemd/systemd"]
"""


def build_images(artifacts: Path, previous: Path, work: Path, cgroup: str) -> None:
    base = f"{LIBRARY}/{re.findall(r'(?m)^FROM ([^ ]+)$', DOCKERFILE.read_text())[-1]}"
    bootstrap(work / "base.tar", "--variant=apt")
    podman("import", "--change=ENV=PATH=/usr/sbin:/usr/bin", work / "base.tar", base)
    # The OCI format has no health checks.
    build = ["build", "--format=docker", "--pull-never", "--network=host", f"--cgroup-parent={cgroup}"]

    # The released binary replaces the stage that compiles one.
    for image, release, files in (
        (NODE_IMAGE, artifacts, work / "build"),
        (PREVIOUS_IMAGE, previous, work / "previous"),
    ):
        [package] = release.glob("*.deb")
        run("dpkg-deb", "--extract", package, files)
        podman(*build, f"--build-context=build={files}", "--file", DOCKERFILE, "--tag", image, ROOT)

    proxy = yaml.safe_load(COMPOSE_FILE.read_text())["services"]["haproxy"]["image"]
    context = work / "context"
    context.mkdir()
    for name, steps in ((f"{LIBRARY}/{proxy}", HAPROXY), (SYSTEMD_IMAGE, SYSTEMD)):
        (context / "Containerfile").write_text(f"FROM {base}{steps}")
        podman(*build, "--tag", name, context)
