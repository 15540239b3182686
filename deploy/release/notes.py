"""Prints the notes of the release with this tag. Started by `deploy/publish notes`."""

import re
import sys

from commands import ROOT
from release import workspace


def notes(tag: str) -> str:
    version = workspace.version()
    if tag != f"v{version}":
        sys.exit(f"the tag is {tag}, but Cargo.toml has version {version}: use the tag v{version}")
    files = f"{workspace.repository()}/blob/{tag}"
    sections = re.split(r"(?m)^## (\S+).*\n", (ROOT / "CHANGELOG.md").read_text())[1:]
    text = dict(zip(sections[::2], sections[1::2], strict=True)).get(version, "").strip()
    if not text:
        sys.exit(f"CHANGELOG.md has no section for {version}")
    # Relative links do not work on the page of a release.
    return re.sub(r"\]\(([^):]+)\)", rf"]({files}/\1)", text.replace("](#", "](CHANGELOG.md#"))


if __name__ == "__main__":
    print(notes(sys.argv[1]))
