"""Usage: advisory_db.py [ID:CRATE...]. Runs `.ci/run deny` against a local stand-in for the RustSec database.

The stand-in reports each CRATE as unmaintained. It also has the advisories that deny.toml ignores.
"""

import os
import re
import subprocess
import sys
import tempfile
import tomllib
from collections.abc import Mapping
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
URL = "https://github.com/RustSec/advisory-db"
ADVISORY = """```toml
[advisory]
id = "{id}"
package = "{crate}"
date = "2026-01-01"
informational = "unmaintained"

[versions]
patched = []
```

# {crate} is unmaintained

This advisory is a stand-in.
"""


def ignored_advisories() -> dict[str, str]:
    """The crate of each advisory that deny.toml ignores. Each reason starts with its name."""
    entries = tomllib.loads((ROOT / "deny.toml").read_text())["advisories"]["ignore"]
    return {entry["id"]: entry["reason"].split()[0] for entry in entries}


def create_database(directory: Path, advisories: Mapping[str, str], template: str = ADVISORY) -> None:
    """Creates the git repository in `directory`. `advisories` maps IDs to crates."""
    repository = directory / "database"
    for advisory, crate in (ignored_advisories() | dict(advisories)).items():
        path = repository / "crates" / crate / f"{advisory}.md"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(template.format(id=advisory, crate=crate))
    git = ["git", "-c", "user.name=Rollcall", "-c", "user.email=rollcall@example.com"]
    for command in ("init --quiet --initial-branch main", "add --all", "commit --quiet --message Advisories"):
        # Without the caller's GIT_DIR, hooks or commit signing.
        subprocess.run([*git, *command.split()], cwd=repository, env={"PATH": os.environ["PATH"]}, check=True)


def run_stage(directory: Path, stage: str = "deny") -> subprocess.CompletedProcess[str]:
    """Runs a stage with the database in `directory`. If there is none, the database is unreachable."""
    # cargo-deny caches the database in Cargo's home, where the stand-in must not replace the real one.
    home = directory / "cargo"
    home.mkdir()
    for entry in Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo")).resolve().iterdir():
        if entry.name != "advisory-dbs":
            (home / entry.name).symlink_to(entry)
    env = os.environ | {
        "CARGO_HOME": str(home),
        "GIT_ALLOW_PROTOCOL": "file",
        "GIT_CONFIG_COUNT": "1",
        "GIT_CONFIG_KEY_0": f"url.{(directory / 'database').as_uri()}.insteadOf",
        "GIT_CONFIG_VALUE_0": URL,
    }
    command = [str(ROOT / ".ci/run"), stage]
    return subprocess.run(command, env=env, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


if __name__ == "__main__":
    if not all(re.fullmatch(r"RUSTSEC-\d{4}-\d{4}:[\w-]+", argument) for argument in sys.argv[1:]):
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory() as temporary:
        create_database(Path(temporary), dict(argument.split(":") for argument in sys.argv[1:]))
        result = run_stage(Path(temporary))
    sys.stdout.write(result.stdout)
    sys.exit(result.returncode)
