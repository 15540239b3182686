"""Tests the branches that the scripts take on other machines than CI's. Stubs replace the programs that they call."""

import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent


class Machine(unittest.TestCase):
    """A machine with basic commands and an empty build directory."""

    def setUp(self) -> None:
        self.build = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.bin = self.build / "bin"
        self.bin.mkdir()
        for name in ("awk", "bash", "cat", "cp", "dirname", "mkdir", "rm", "tee"):
            (self.bin / name).symlink_to(shutil.which(name) or name)

    def stub(self, name: str, script: str) -> None:
        """Creates a program on the PATH, or at an absolute path."""
        path = self.bin / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    def shell(self, command: str, status: int = 0) -> str:
        env = {"PATH": str(self.bin), "CARGO_TARGET_DIR": str(self.build)}
        script = f"set -euo pipefail; exec 2>&1; {command}"
        result = subprocess.run(["bash", "-c", script], cwd=ROOT, env=env, text=True, capture_output=True, timeout=60)
        assert result.returncode == status, result.stdout
        return result.stdout


class Stages(Machine):
    def setUp(self) -> None:
        super().setUp()
        self.stub("python3", f'exec {sys.executable} "$@"')
        # This toolchain has no Clippy.
        self.stub("rustc", f"echo {self.build}")

    def test_lint_says_how_to_install_clippy(self) -> None:
        assert "rustup component add clippy" in self.shell(".ci/run lint", status=1)

    def test_deny_needs_no_clippy(self) -> None:
        # Cargo starts the wrapper even for `cargo metadata`.
        self.stub("cargo-deny", "exec $RUSTC_WORKSPACE_WRAPPER")
        self.shell(".ci/run deny advisories")

    def test_missing_packages_are_named_without_root(self) -> None:
        self.stub("apt-get", "exit 100")
        assert "cannot be installed: " in self.shell(".ci/run browser", status=1)


class CondaTools(Machine):
    COMMAND = "source deploy/tools.sh; conda_tools linter linter=2; linter"

    def stub_micromamba(self) -> None:
        self.stub(f"{self.build}/package/bin/linter", "echo pinned")
        self.stub("micromamba", f"cp -R {self.build}/package {self.build}/deploy-linter")

    def test_the_pinned_version_is_preferred_and_installed_once(self) -> None:
        self.stub("linter", "echo outdated")
        self.stub_micromamba()
        assert self.shell(self.COMMAND) == "pinned\n"
        self.stub("micromamba", "exit 1")
        assert self.shell(self.COMMAND) == "pinned\n"

    def test_the_path_is_used_if_micromamba_is_missing_or_fails(self) -> None:
        self.stub("linter", "echo own")
        assert self.shell(self.COMMAND) == "own\n"
        self.stub("micromamba", "exit 1")
        assert self.shell(self.COMMAND) == "own\n"

    def test_a_missing_tool_is_named(self) -> None:
        assert "linter is missing" in self.shell(self.COMMAND, status=1)


class Swift(Machine):
    def test_only_linux_gets_the_flag_for_the_gnu_linker(self) -> None:
        self.stub("swift", 'echo "Apple Swift version 6.1.2 $*"')
        for system in ("Darwin", "Linux"):
            self.stub("uname", f"echo {system}")
            output = self.shell("clients/swift/swiftpm test --parallel")
            assert output.endswith(" --parallel\n"), output
            assert ("--allow-shlib-undefined" in output) == (system == "Linux"), output
