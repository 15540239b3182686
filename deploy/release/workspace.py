"""What the root Cargo.toml says about the release."""

import sys
import tomllib

from commands import ROOT


def field(name: str) -> str:
    return str(tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"].get(name, ""))


def version() -> str:
    return field("version")


def repository() -> str:
    return field("repository") or sys.exit("the repository has no URL: run deploy/set-repository-url, and commit")
