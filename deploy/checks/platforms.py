"""Stands in for the builds of the release workflow that run on other platforms."""

import shutil
import sys
import tarfile
from pathlib import Path

from commands import run, tool
from release import checksums, image, workspace

MACOS = "aarch64-apple-darwin"
# With the stand-ins, these are all that the build finds on its PATH.
MACOS_PROGRAMS = ("bash", "dirname", "git", "ls", "mkdir", "realpath")
# The arguments that each stand-in handles, and how. It passes all others on to the real program.
MACOS_STAND_INS = {
    "uname": ("-s", "echo Darwin"),
    "rustc": ("--print host-tuple", f"echo {MACOS}"),
    "cargo": ("build --locked --profile dist -p rollcall", '/usr/bin/install -D "$BUILT" target/dist/rollcall'),
}
# The target and the ELF machine number of each architecture of the image.
LINUX = {"amd64": ("x86_64-unknown-linux-gnu", 62), "arm64": ("aarch64-unknown-linux-gnu", 183)}


def build_on_macos(checkout: Path, binary: Path, work: Path) -> Path:
    """Runs deploy/dist as on macOS, where Cargo produces `binary`. Returns the directory of the artifacts."""
    work.mkdir()
    (work / "python3").symlink_to(Path(sys.executable).resolve())
    for name in MACOS_PROGRAMS:
        (work / name).symlink_to(tool(name, name))
    for name, (arguments, action) in MACOS_STAND_INS.items():
        script = f'#!/bin/sh\n[ "$*" = "{arguments}" ] || exec "{tool(name, name)}" "$@"\n{action}\n'
        (work / name).write_text(script)
        (work / name).chmod(0o755)
    run(checkout / "deploy/dist", env={"PATH": str(work), "BUILT": str(binary), "CARGO_TARGET_DIR": "target"})
    return checkout / "target/dist-files"


def unpack_tarball(artifacts: Path, target: Path) -> Path:
    [path] = artifacts.glob("*.tar.gz")
    with tarfile.open(path) as tarball:
        assert {(member.uid, member.gid) for member in tarball} == {(0, 0)}, "root must own the files"
    target.mkdir()
    run("tar", "--extract", "--strip-components=1", "--file", path, cwd=target)
    return target


def write_foreign_binary(path: Path, machine: int) -> None:
    """A small executable whose header names another processor."""
    native = Path("/usr/bin/true").read_bytes()
    path.write_bytes(native[:18] + machine.to_bytes(2, "little") + native[20:])
    path.chmod(0o755)


def build_on_linux(architecture: str, artifacts: Path, work: Path) -> Path:
    """Returns a directory with an image for that architecture, and a second copy of the Python SDK."""
    target, machine = LINUX[architecture]
    context, out = work / "context", work / "artifacts"
    context.mkdir(parents=True)
    out.mkdir()
    write_foreign_binary(context / "rollcall", machine)
    (context / "Containerfile").write_text("FROM scratch\nCOPY rollcall /usr/bin/\n")
    name = f"rollcall:{workspace.version()}"
    archive = out / f"rollcall-{workspace.version()}-{target}.oci.tar"
    run(*image.buildah(work), "build", "--isolation=chroot", f"--arch={architecture}", "--tag", name, context)
    run(*image.buildah(work), "push", name, f"oci-archive:{archive}:{name}")
    [wheel] = artifacts.glob("*.whl")
    shutil.copy(wheel, out)
    checksums.write(out)
    return out
