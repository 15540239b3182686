"""Checks the GitHub workflows, and the script that sets the repository's URL."""

import json
import tempfile
import tomllib
from pathlib import Path

from commands import ROOT, copy_checkout, run
from release.repository_url import FIELDS, GO_PLACEHOLDER, PAGES, PLACEHOLDER


def workflows() -> None:
    run("actionlint", *(ROOT / ".github/workflows").glob("*.yml"), cwd=ROOT)


def repository_url() -> None:
    """The script replaces the placeholders, and later its own URL. Nothing connects to these URLs."""
    first, second = "https://github.com/first-owner/rollcall", "https://github.com/second-owner/presence"
    with tempfile.TemporaryDirectory() as directory:
        checkout = copy_checkout(Path(directory, "checkout"))
        script = checkout / "deploy/set-repository-url"
        assert "usage" in run(script, f"{first}/tree/main", status=1)
        assert "replace OWNER" in run(script, "https://github.com/OWNER/NAME", status=1)
        run(script, first)
        run(script, f"{second}.git")
        assert not run(script, second), "a repeated run changed files"
        for outdated in (PLACEHOLDER, GO_PLACEHOLDER, "first-owner", "Use your repository"):
            run("git", "grep", "--fixed-strings", outdated, "--", *PAGES, *FIELDS, cwd=checkout, status=1)
        for name in FIELDS:
            text = (checkout / name).read_text()
            assert text.count(second) == 1, f"{name} must have the URL once"
            if name.endswith(".toml"):
                tomllib.loads(text)
            elif name.endswith(".json"):
                json.loads(text)
