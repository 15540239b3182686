"""Usage: python -m release BINARY DIRECTORY. Replaces DIRECTORY once every artifact is built."""

import shutil
import sys
import tempfile
import tomllib
from pathlib import Path

from commands import CHART, ROOT, copy_checkout, offline_helm, run
from release import debian, image, layout, licenses, sbom


def build(binary: Path, work: Path, out: Path) -> None:
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    if run(binary, "--version").split()[:2] != ["rollcall", version]:
        sys.exit(f"{binary} is not rollcall {version}: pass a binary that is built from this checkout")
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
    run("tar", "--create", "--gzip", "--owner=0", "--group=0", "--file", out / f"{name}.tar.gz", name, cwd=work)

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

    (out / "SHA256SUMS").write_text(run("sha256sum", *sorted(file.name for file in out.iterdir()), cwd=out))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        built = Path(directory, "artifacts")
        built.mkdir()
        build(Path(sys.argv[1]), Path(directory), built)
        shutil.rmtree(sys.argv[2], ignore_errors=True)
        shutil.move(built, sys.argv[2])
