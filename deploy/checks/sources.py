"""Checks the sources of the release: its scripts, generated files and packaged documentation."""

import re
import tempfile
import tomllib
from pathlib import Path

import generated_files
from commands import CHART, ROOT, copy_checkout, run
from release import layout


def scripts() -> None:
    """The Python modules follow the rules of the SDK."""
    paths = ["checks", "release", "commands.py", "generated_files.py"]
    options = ["--no-cache", "--config", ROOT / "clients/python/pyproject.toml"]
    run("ruff", "format", "--check", *options, *paths, cwd=ROOT / "deploy")
    run("ruff", "check", *options, *paths, cwd=ROOT / "deploy")
    run("mypy", "--strict", *paths, cwd=ROOT / "deploy", env={"PYTHONPATH": ""})


def generated() -> None:
    """The generated files are current, and the manifests name the version of the server."""
    for path, content in generated_files.contents().items():
        assert path.read_text() == content, f"{path.relative_to(ROOT)} is out of date: run deploy/generate"
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    for path, field in (
        (CHART / "Chart.yaml", "appVersion"),
        (ROOT / "deploy/kubernetes/kustomization.yaml", "newTag"),
    ):
        assert f"{field}: {version}\n" in path.read_text(), f"set {field} in {path.name} to {version}"


def assert_links_work(package: Path) -> None:
    links = [
        page.parent / link
        for page in package.rglob("*.md")
        for link in re.findall(r"\]\(([^)#:]+)[)#]", re.sub(r"(?s)```.*?```|`[^`\n]*`", "", page.read_text()))
    ]
    dead = [str(link) for link in links if not (link.exists() and link.resolve().is_relative_to(package.resolve()))]
    assert len(links) > 100, f"{package} has no manual"
    assert not dead, f"dead links: {dead}"


def packaged_docs() -> None:
    """The documentation in the Debian package and in the tarball has no dead links."""
    with tempfile.TemporaryDirectory() as directory:
        checkout = copy_checkout(Path(directory, "checkout"))
        for name, files in (("debian", layout.DEBIAN_DOCS), ("tarball", layout.TARBALL)):
            layout.copy(checkout, files, Path(directory, name))
            assert_links_work(Path(directory, name))
