"""Usage: python -m release BINARY DIRECTORY. Replaces DIRECTORY once every artifact is built."""

import shutil
import sys
import tarfile
import tempfile
from pathlib import Path

from commands import CHART, copy_checkout, offline_helm, run
from release import checksums, debian, image, layout, licenses, sbom, workspace


def check_binary(binary: Path, version: str) -> None:
    try:
        reported = run(binary, "--version").split()[:2]
    except OSError as error:
        sys.exit(f"{binary} does not run here ({error.strerror}): build each platform's artifacts on that platform")
    if reported != ["rollcall", version]:
        sys.exit(f"{binary} is not rollcall {version}: pass a binary that is built from this checkout")


def owned_by_root(member: tarfile.TarInfo) -> tarfile.TarInfo:
    member.uid = member.gid = 0
    member.uname = member.gname = "root"
    return member


def build(binary: Path, work: Path, out: Path) -> None:
    version = workspace.version()
    check_binary(binary, version)
    platform = run("rustc", "--print", "host-tuple").strip()
    name = f"rollcall-{version}-{platform}"
    checkout = copy_checkout(work / "checkout")
    compiled = licenses.dependencies(platform)

    print("building the tarball")
    layout.copy(checkout, layout.TARBALL, work / name)
    layout.copy_file(binary, work / name / "rollcall")
    # The original may be rebuilt meanwhile.
    binary = work / name / "rollcall"
    notice = work / name / "THIRD-PARTY-LICENSES.txt"
    notice.write_text(licenses.notice(compiled))
    # The tar of macOS would add extended attributes.
    with tarfile.open(out / f"{name}.tar.gz", "w:gz", compresslevel=6, format=tarfile.GNU_FORMAT) as tarball:
        tarball.add(work / name, name, filter=owned_by_root)
    if platform.endswith("-darwin"):
        return

    print("building the image")
    packages = image.build(checkout, binary, notice, version, work / "image", out / f"{name}.oci.tar")
    (out / f"{name}.cdx.json").write_text(sbom.document(version, compiled, packages))

    print("building the Debian package")
    debian.build(checkout, binary, notice, version, work / "debian", out)

    print("building the chart and the clients")
    offline_helm("package", CHART, "--destination", out)
    run("npm", "ci", "--ignore-scripts", cwd=checkout / "clients/typescript")
    run("npm", "pack", "--pack-destination", out, cwd=checkout / "clients/typescript")
    run(sys.executable, "-m", "pip", "wheel", "--no-deps", "--wheel-dir", out, checkout / "clients/python")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        built = Path(directory, "artifacts")
        built.mkdir()
        build(Path(sys.argv[1]), Path(directory), built)
        checksums.write(built)
        shutil.rmtree(sys.argv[2], ignore_errors=True)
        shutil.move(built, sys.argv[2])
