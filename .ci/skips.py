"""Usage: skips.py LOG. Fails if the log of a CI stage shows a skip that allowed-skips.toml does not list."""

import re
import sys
import tomllib
from fnmatch import fnmatchcase
from pathlib import Path

ALLOWED = Path(__file__).with_name("allowed-skips.toml")

COLOR = re.compile(r"\x1b\[[\d;]*m")
# Tests run in parallel, so these two may start in the middle of another's line.
NOT_RUN = re.compile(r"NOT RUN:? +(.+?)(?:: .*)?$", re.MULTILINE)
RUST_IGNORED = re.compile(r"test (.+?) \.\.\. ignored(, .+)?")
RUST_SUMMARY = re.compile(r"test result: .* (\d+) ignored")
VITEST_SUMMARY = re.compile(r"^ *(?:Tests|Test Files) .*\d+ (?:skipped|todo|expected fail).*", re.MULTILINE)
PYTEST_SUMMARY = re.compile(r"^.*\d+ (?:skipped|xfailed|deselected)\b.* in [\d.]+s.*", re.MULTILINE)


def forbidden_skips(log: str) -> list[str]:
    """Describes each skip in the log that is not allowed."""
    log = COLOR.sub("", log)
    allowed = tomllib.loads(ALLOWED.read_text())
    ignored = list(RUST_IGNORED.finditer(log))
    named = [*NOT_RUN.finditer(log), *ignored]
    found = [skip[0] for skip in named if not any(fnmatchcase(skip[1], pattern) for pattern in allowed)]
    found += [f'{skip[1]} needs a reason: #[ignore = "..."]' for skip in ignored if not skip[2]]
    unnamed = sum(map(int, RUST_SUMMARY.findall(log))) - len(ignored)
    if unnamed > 0:
        found.append(f"{unnamed} ignored Rust tests whose names are not in the log")
    # These summaries have no names, so Vitest and pytest may skip nothing.
    return found + VITEST_SUMMARY.findall(log) + PYTEST_SUMMARY.findall(log)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    if skips := forbidden_skips(Path(sys.argv[1]).read_text(errors="replace")):
        advice = f"Some tests did not run. Provide what they need, or list them with a reason in .ci/{ALLOWED.name}:"
        sys.exit("\n  ".join([advice, *skips]))
