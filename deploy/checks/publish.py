"""Runs the steps of the release workflow against a registry on loopback. Started by `deploy/check-release`."""

import json
import os
import re
import shutil
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx

from checks import platforms
from checks.control_plane import create_certificate
from checks.sources import assert_links_work
from commands import ROOT, copy_checkout, run, tool, until
from release import checksums, workspace

ARTIFACTS, WORK = map(Path, sys.argv[1:3])
CHECKOUT = WORK / "checkout"
PUBLISH = CHECKOUT / "deploy/publish"
TLS = WORK / "tls"
VERSION = workspace.version()
# Nothing connects to this URL.
REPOSITORY = "https://github.com/Some-Owner/Presence"
IMAGE = "some-owner/presence"


@contextmanager
def registry() -> Iterator[str]:
    """Yields its address."""
    config, log = WORK / "registry.json", WORK / "registry.log"
    storage = {"filesystem": {"rootdirectory": str(WORK / "registry")}}
    create_certificate(TLS, ["IP:127.0.0.1"])
    listener = {"addr": "127.0.0.1:0", "tls": {"certificate": str(TLS / "tls.crt"), "key": str(TLS / "tls.key")}}
    config.write_text(json.dumps({"version": "0.1", "storage": storage, "http": listener}))
    with log.open("w") as output:
        command = [tool("docker-registry", "docker-registry"), "serve", str(config)]
        process = subprocess.Popen(command, stdout=output, stderr=output)

    def addresses() -> list[str]:
        return re.findall(r"listening on ([\d.:]+), tls", log.read_text())

    try:
        until(addresses, log.read_text)
        yield addresses()[0]
    finally:
        process.kill()
        process.wait()


def without_url(address: str) -> None:
    manifest = CHECKOUT / "Cargo.toml"
    manifest.write_text(re.sub(r"(?m)^repository = .*\n", "", manifest.read_text()))
    assert "set-repository-url" in run(PUBLISH, "notes", f"v{VERSION}", status=1)
    assert "set-repository-url" in run(PUBLISH, "image", ARTIFACTS, address, status=1)


def notes() -> None:
    assert "Cargo.toml has version" in run(PUBLISH, "notes", f"v{VERSION}1", status=1)
    changelog = CHECKOUT / "CHANGELOG.md"
    original = changelog.read_text()
    changelog.write_text(f"## {VERSION}1\nLater\n")
    assert "no section" in run(PUBLISH, "notes", f"v{VERSION}", status=1)
    links = "[a]({0}docs/a.md#b) [c]({1}#d) [e](https://example.com/)\n"
    changelog.write_text(f"## {VERSION}1\nLater\n## {VERSION} (today)\n{links.format('', '')}## 0.0.1\nEarlier\n")
    files = f"{REPOSITORY}/blob/v{VERSION}/"
    assert run(PUBLISH, "notes", f"v{VERSION}") == links.format(files, f"{files}CHANGELOG.md")
    changelog.write_text(original)
    run(PUBLISH, "notes", f"v{VERSION}")


def macos_build() -> Path:
    # No processor has this number, so no emulator runs the file.
    platforms.write_foreign_binary(WORK / "foreign", machine=0)
    assert "does not run here" in run(ROOT / "deploy/dist", "--binary", WORK / "foreign", status=1)

    binary = platforms.unpack_tarball(ARTIFACTS, WORK / "linux") / "rollcall"
    built = platforms.build_on_macos(CHECKOUT, binary, WORK / "macos-bin")
    assert sorted(os.listdir(built)) == ["SHA256SUMS", f"rollcall-{VERSION}-{platforms.MACOS}.tar.gz"]
    files = platforms.unpack_tarball(built, WORK / "macos")
    run(files / "rollcall", "--version")
    assert_links_work(files)
    assert "\ncore-foundation " in (files / "THIRD-PARTY-LICENSES.txt").read_text(), "the licenses are for Linux"
    return built


def collect(*builds: Path) -> Path:
    out = WORK / "release"
    run(PUBLISH, "collect", out, *builds)
    assert set(os.listdir(out)) == {name for build in builds for name in os.listdir(build)}
    assert len(run("sha256sum", "--check", "SHA256SUMS", cwd=out).splitlines()) == len(os.listdir(out)) - 1
    assert "exists" in run(PUBLISH, "collect", out, *builds, status=1)
    damaged = shutil.copytree(builds[-1], WORK / "damaged")
    os.truncate(next(damaged.glob("rollcall*")), 100)
    assert "do not match" in run(PUBLISH, "collect", WORK / "rejected", builds[0], damaged, status=1)
    assert "same platform" in run(PUBLISH, "collect", WORK / "rejected", builds[0], builds[0], status=1)
    older = WORK / "older"
    older.mkdir()
    (older / f"rollcall-0.0.1-{platforms.MACOS}.tar.gz").touch()
    checksums.write(older)
    assert "no build of version" in run(PUBLISH, "collect", WORK / "rejected", builds[0], older, status=1)
    return out


def image_id(archive: Path) -> str:
    """The digest of an image's configuration, which covers its files."""
    extract = ["tar", "--extract", "--to-stdout", "--file", str(archive)]
    [entry] = json.loads(run(*extract, "index.json"))["manifests"]
    return str(json.loads(run(*extract, f"blobs/{entry['digest'].replace(':', '/')}"))["config"]["digest"])


def push(release: Path, address: str) -> None:
    """The tag leads to the released image of each architecture. A rejected push uploads nothing."""
    accept = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json"
    url, trust = f"https://{address}/v2", ssl.create_default_context(cafile=TLS / "ca.crt")
    with httpx.Client(base_url=url, headers={"Accept": accept}, verify=trust, trust_env=False) as client:
        twice = WORK / "twice"
        twice.mkdir()
        assert "has no image" in run(PUBLISH, "image", twice, address, status=1)
        assert "only one architecture" in run(PUBLISH, "image", ARTIFACTS, address, status=1)
        for target, _ in platforms.LINUX.values():
            shutil.copy(next(ARTIFACTS.glob("*.oci.tar")), twice / f"rollcall-{VERSION}-{target}.oci.tar")
        assert "same architecture" in run(PUBLISH, "image", twice, address, status=1)
        assert not client.get("/_catalog").json()["repositories"]

        run(PUBLISH, "image", release, address, env={"SSL_CERT_FILE": str(TLS / "ca.crt")})
        assert client.get(f"/{IMAGE}/tags/list").raise_for_status().json()["tags"] == [VERSION]
        pushed = {}
        for entry in client.get(f"/{IMAGE}/manifests/{VERSION}").json()["manifests"]:
            manifest = client.get(f"/{IMAGE}/manifests/{entry['digest']}").raise_for_status().json()
            pushed[entry["platform"]["os"], entry["platform"]["architecture"]] = manifest["config"]["digest"]
    assert pushed == {
        ("linux", architecture): image_id(release / f"rollcall-{VERSION}-{target}.oci.tar")
        for architecture, (target, _) in platforms.LINUX.items()
    }, pushed


def main() -> None:
    copy_checkout(CHECKOUT)
    with registry() as address:
        without_url(address)
        print("ok       without_url")
        run(CHECKOUT / "deploy/set-repository-url", REPOSITORY)
        notes()
        print("ok       notes")
        macos = macos_build()
        print("ok       macos_build")
        [foreign] = platforms.LINUX.keys() - {run("dpkg", "--print-architecture").strip()}
        release = collect(ARTIFACTS, macos, platforms.build_on_linux(foreign, ARTIFACTS, WORK / foreign))
        print("ok       collect")
        push(release, address)
        print("ok       push")


if __name__ == "__main__":
    main()
