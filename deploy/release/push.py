"""Pushes the images of all architectures under one tag. Started by `deploy/publish image`."""

import json
import sys
import tempfile
from pathlib import Path
from urllib.parse import urlsplit

from commands import run
from release import image, workspace


def push(artifacts: Path, registry: str, work: Path) -> str:
    version = workspace.version()
    # GitHub allows capitals in names, and registries do not.
    name = f"{registry}{urlsplit(workspace.repository()).path.lower()}:{version}"
    archives = sorted(artifacts.glob(f"rollcall-{version}-*.oci.tar"))
    if not archives:
        sys.exit(f"{artifacts} has no image of version {version}")
    if len(archives) == 1:
        # It would replace the tag, which the other architecture could no longer pull.
        sys.exit(f"{artifacts} has the image of only one architecture: run `deploy/publish collect` first")
    manifest = [*image.buildah(work), "manifest"]
    run(*manifest, "create", "index")
    try:
        for archive in archives:
            run(*manifest, "add", "index", f"oci-archive:{archive}")
        entries = json.loads(run(*manifest, "inspect", "index", stderr=None))["manifests"]
        architectures = sorted({entry["platform"]["architecture"] for entry in entries})
        if len(architectures) != len(archives):
            sys.exit(f"two images in {artifacts} have the same architecture: build each on its own platform")
        run(*manifest, "push", "--all", "--format=oci", "index", f"docker://{name}")
    finally:
        # Without root, only buildah can delete its files.
        run(*manifest, "rm", "index")
    return f"pushed {name} for {', '.join(architectures)}"


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        print(push(Path(sys.argv[1]).resolve(), sys.argv[2], Path(directory)))
