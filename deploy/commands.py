"""Runs external commands for the scripts in this directory."""

import os
import shutil
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
CHART = ROOT / "deploy/helm/rollcall"
# A debug build on a busy machine takes this long to start three nodes.
TIMEOUT_S = 90
# Package managers can take minutes. This only ends a command that hangs.
COMMAND_TIMEOUT_S = 900


def tool(name: str, package: str) -> str:
    found = shutil.which(name)
    assert found, f"{name} is missing: install the package {package}"
    return found


def run(*command: object, status: int = 0, env: Mapping[str, str] | None = None, **options: Any) -> str:
    """Returns the output of a command, which must exit with `status`. By default, that includes standard error."""
    words = [str(part) for part in command]
    options = {"stderr": subprocess.STDOUT, "timeout": COMMAND_TIMEOUT_S, **options}
    done = subprocess.run(words, env={**os.environ, **(env or {})}, text=True, stdout=subprocess.PIPE, **options)
    assert done.returncode == status, (
        f"{' '.join(words)} exited with {done.returncode}:\n{done.stdout}{done.stderr or ''}"
    )
    return str(done.stdout)


def offline_helm(*arguments: object, status: int = 0, **options: Any) -> str:
    """Runs a Helm command that needs no cluster. Returns its standard output, or the error if one is expected."""
    stderr = subprocess.STDOUT if status else subprocess.PIPE
    return run("helm", "--kubeconfig", os.devnull, *arguments, status=status, stderr=stderr, **options)


def copy_checkout(target: Path) -> Path:
    """Creates a git repository with the files of the checkout, including uncommitted ones, but no ignored ones."""
    env = {
        "GIT_CONFIG_GLOBAL": os.devnull,
        "GIT_DIR": str(target / ".git"),
        "GIT_INDEX_FILE": str(target / ".git/index"),
    }
    target.mkdir()
    run("git", "init", cwd=target, env=env)
    run("git", "-c", "core.compression=0", "--work-tree", ROOT, "add", "--all", cwd=ROOT, env=env)
    run(
        "git",
        "-c",
        "user.name=Rollcall",
        "-c",
        "user.email=rollcall@example.com",
        "commit",
        "-m",
        "Copy",
        cwd=target,
        env=env,
    )
    run("git", "reset", "--hard", cwd=target, env=env)
    return target


def until(condition: Callable[[], object], why: Callable[[], object], timeout_s: float = TIMEOUT_S) -> None:
    deadline = time.monotonic() + timeout_s
    while not condition():
        assert time.monotonic() < deadline, f"timed out after {timeout_s} s: {why()}"
        time.sleep(0.1)
