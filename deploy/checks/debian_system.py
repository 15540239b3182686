"""Installs a minimal Debian system from this machine's package sources."""

import platform
from pathlib import Path

from commands import run, tool


def bootstrap(target: Path, *options: str) -> None:
    """`target` is a directory or a tar file. The options are those of mmdebstrap."""
    sources = [*Path("/etc/apt").glob("sources.list"), *Path("/etc/apt").glob("sources.list.d/debian.sources")]
    suite = platform.freedesktop_os_release()["VERSION_CODENAME"]
    run(tool("mmdebstrap", "mmdebstrap"), *options, suite, target, *sources)
