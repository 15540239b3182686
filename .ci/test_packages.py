"""Tests what may be published to crates.io, and that the manual installs nothing by a name that is not ours."""

import json
import re
import subprocess
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PUBLISHED = {"rollcall-client": "clients/rust", "rollcall-presence": "presence"}
INSTALL = re.compile(r"\b(?:cargo|pip[3x]?|p?npm|yarn|uv|pub) (?:b?install|i|add) [^`\n;&|]*")
REGISTRY_NAME = re.compile(r"rollcall[\w-]*(\[.*\])?((@|[=>~]=)[\w.^]+)?")


def output(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, text=True, stdout=subprocess.PIPE, check=True).stdout


def registry_installs(page: str) -> list[str]:
    """The commands that take `rollcall` or `rollcall-*` from a registry."""
    return [
        command
        for command in INSTALL.findall(page.replace("\\\n", " "))
        if not re.search(r"--(git|path)\b", command)
        and any(REGISTRY_NAME.fullmatch(word.strip("'\".,")) for word in command.split())
    ]


class Crates(unittest.TestCase):
    def test_only_the_client_and_its_dependency_may_be_published(self) -> None:
        packages = json.loads(output("cargo", "metadata", "--no-deps", "--format-version=1"))["packages"]
        publishable = {package["name"] for package in packages if package["publish"] != []}
        assert publishable == PUBLISHED.keys(), publishable

    def test_each_package_has_both_licenses(self) -> None:
        for crate, folder in PUBLISHED.items():
            files = output("cargo", "package", "--list", "--quiet", "--allow-dirty", "--package", crate).splitlines()
            for name in ("LICENSE-APACHE", "LICENSE-MIT"):
                assert name in files, f"the package of {crate} lacks {name}"
                assert (ROOT / folder / name).read_text() == (ROOT / name).read_text(), f"{folder}/{name} differs"


class Manual(unittest.TestCase):
    def test_no_page_installs_rollcall_from_a_registry(self) -> None:
        """On crates.io and PyPI, `rollcall` is another program. Anyone can claim the other names until we publish."""
        for page in output("git", "ls-files", "*.md").splitlines():
            commands = registry_installs((ROOT / page).read_text())
            assert not commands, f"{page} must install from git: {commands}"

    def test_registry_installs_are_recognized(self) -> None:
        for command in (
            "cargo install --locked \\\n  rollcall",
            "cargo binstall rollcall@0.6.0",
            "pip install 'rollcall-sdk[gateway]>=0.6'",
            "npm i react rollcall-client",
            "dart pub add rollcall",
        ):
            assert registry_installs(f"Run `{command}`."), command
