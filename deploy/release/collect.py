"""Merges the artifacts of several platforms into a new directory. Started by `deploy/publish collect`."""

import shutil
import sys
from pathlib import Path

from release import checksums


def collect(out: Path, *builds: Path) -> None:
    for build in builds:
        if not checksums.match(build):
            sys.exit(f"the files in {build} do not match its {checksums.NAME}: build or download them again")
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
