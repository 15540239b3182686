"""Sets the repository's URL. Started by `deploy/set-repository-url`.

The Go module keeps its path, because programs import it. Only the target of its `replace` directive changes.
"""

import re
import sys
import tomllib
from pathlib import Path

from commands import ROOT, run

PLACEHOLDER = "https://git.example.com/rollcall"
GO_PLACEHOLDER = "github.com/your-org/rollcall"
PLACEHOLDER_NOTE = re.compile(r"\sUse your repository in place of `[^`]+`\.")
# The pages, and the tests that run their install commands.
PAGES = ("*.md", "clients/dart/test/run.dart", "clients/go/readme_test.go")
# For each manifest, the start of a line, and the field that follows that line.
FIELDS = {
    "Cargo.toml": ("license = ", 'repository = "{}"'),
    "clients/dart/pubspec.yaml": ("version: ", "repository: {}"),
    "clients/kotlin/pom.xml": ("  <description>", "  <url>{}</url>"),
    "clients/python/pyproject.toml": ("readme = ", 'urls.Repository = "{}"'),
    "clients/typescript/package.json": ('  "license": ', '  "repository": "git+{}.git",'),
    "package.json": ('  "license": ', '  "repository": "git+{}.git",'),
    "deploy/debian/control": ("Maintainer: ", "Homepage: {}"),
    "deploy/helm/rollcall/Chart.yaml": ("description: ", "home: {}"),
    "docs/book.toml": ("[output.html]", 'git-repository-url = "{}"'),
}


def with_field(path: Path, after: str, field: str, url: str) -> str:
    lines = [line for line in path.read_text().splitlines() if not line.startswith(field.split("{}")[0])]
    found = [index for index, line in enumerate(lines) if line.startswith(after)]
    assert found, f"{path} has no line that starts with {after!r}"
    lines.insert(found[0] + 1, field.format(url))
    return "\n".join(lines) + "\n"


def with_url(page: str, previous: str | None, url: str) -> str:
    old, new = (previous or GO_PLACEHOLDER).removeprefix("https://"), url.removeprefix("https://")
    page = PLACEHOLDER_NOTE.sub("", page)
    page = re.sub(rf"{re.escape(old)}(?![\w-])", new, page)
    page = re.sub(r"GOPRIVATE=github\.com/[\w-]+", f"GOPRIVATE={new.rpartition('/')[0]}", page)
    return page.replace(f"{PLACEHOLDER}.git", f"{url}.git")


def contents(url: str) -> dict[Path, str]:
    workspace = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]
    previous = workspace["package"].get("repository")
    pages = [ROOT / name for name in run("git", "ls-files", "--", *PAGES, cwd=ROOT).splitlines()]
    inherited = ("license.workspace", "repository.workspace = true")
    fields = FIELDS | {f"{crate}/Cargo.toml": inherited for crate in workspace["default-members"]}
    manifests = {ROOT / name: with_field(ROOT / name, after, field, url) for name, (after, field) in fields.items()}
    return manifests | {page: with_url(page.read_text(), previous, url) for page in pages}


if __name__ == "__main__":
    argument = re.fullmatch(r"(https://github\.com/[\w-]+/\w[\w.-]*?)(\.git)?/?", " ".join(sys.argv[1:]), re.ASCII)
    if not argument:
        sys.exit("usage: deploy/set-repository-url https://github.com/OWNER/NAME")
    if argument[1].endswith("/OWNER/NAME"):
        sys.exit("replace OWNER and NAME with those of your repository")
    for file, content in contents(argument[1]).items():
        if content != file.read_text():
            file.write_text(content)
            print(file.relative_to(ROOT))
