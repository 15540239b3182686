"""Merges the artifacts of several platforms into a new directory. Started by `deploy/publish collect`."""

import re
import shutil
import sys
from pathlib import Path

from release import checksums, workspace


def check_builds(builds: tuple[Path, ...]) -> None:
    """Each build is intact, has this version, and is the only one for its platform."""
    version = workspace.version()
    for_platform = re.compile(rf"rollcall-{re.escape(version)}-\w+-(unknown|apple)-")
    seen: set[str] = set()
    for build in builds:
        if not checksums.match(build):
            sys.exit(f"the files in {build} do not match its {checksums.NAME}: build or download them again")
        names = {file.name for file in checksums.files(build) if for_platform.match(file.name)}
        if not names:
            sys.exit(f"{build} has no build of version {version}")
        if names & seen:
            sys.exit(f"{build} is a second build for the same platform")
        seen |= names


def collect(out: Path, *builds: Path) -> None:
    check_builds(builds)
    if out.exists():
        sys.exit(f"{out} exists: name a new directory")
    out.mkdir(parents=True)
    # Every Linux build has the chart and the clients. The first copy is kept.
    for build in reversed(builds):
        for file in checksums.files(build):
            shutil.copy(file, out)
    checksums.write(out)


if __name__ == "__main__":
    collect(*map(Path, sys.argv[1:]))
