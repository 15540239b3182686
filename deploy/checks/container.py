"""Runs commands in the files of the OCI image, without a container runtime. Needs a private mount namespace."""

import json
from pathlib import Path

from commands import run, tool


class Image:
    def __init__(self, artifacts: Path, work: Path) -> None:
        [archive] = artifacts.glob("*.oci.tar")
        work.mkdir()
        run("tar", "--extract", "--file", archive, cwd=work)
        [manifest] = json.loads((work / "index.json").read_text())["manifests"]
        self.name: str = manifest["annotations"]["org.opencontainers.image.ref.name"]
        run(tool("umoci", "umoci"), "unpack", "--image", f"{work}:{self.name}", work / "bundle")
        process = json.loads((work / "bundle/config.json").read_text())["process"]
        self.files = work / "bundle/rootfs"
        self.entrypoint: list[str] = process["args"]
        self.env: dict[str, str] = dict(variable.split("=", 1) for variable in process["env"])
        self.user: int = process["user"]["uid"]
        self.cwd: str = process["cwd"]

    def mount(self, root: Path, mounts: dict[str, Path]) -> None:
        """Creates a read-only root file system, with these files and directories mounted into it."""
        run("cp", "--archive", "--link", self.files, root)
        mounts = mounts | {path: Path(path) for path in ("/proc", "/dev/null", "/dev/urandom")}
        for path, source in mounts.items():
            target = root / path.lstrip("/")
            (target if source.is_dir() else target.parent).mkdir(parents=True, exist_ok=True)
            target.touch()
        run("mount", "--bind", "--read-only", root, root)
        for path, source in mounts.items():
            run("mount", "--bind", source, root / path.lstrip("/"))

    def enter(self, root: Path) -> list[str]:
        """The prefix that runs a command in `root` as the user of the image, without capabilities."""
        user = [f"--setuid={self.user}", f"--setgid={self.user}"]
        return ["setpriv", "--no-new-privs", "unshare", f"--root={root}", f"--wd={self.cwd}", *user]
