"""The dependencies compiled into the binary and their licenses, from the sources that cargo has fetched."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from zipfile import ZipFile

from commands import ROOT, run

# Prefixes of license file names.
NAMES = ("licen", "copying", "copyright", "notice", "unlicense")


@dataclass
class Dependency:
    registry: str
    name: str
    version: str
    license: str | None
    notices: list[str]


def compiled_in(metadata: Any) -> list[Any]:
    """The binary's dependencies, excluding build and dev dependencies."""
    packages = {package["id"]: package for package in metadata["packages"]}
    nodes = {node["id"]: node for node in metadata["resolve"]["nodes"]}
    open_ids = [id for id, package in packages.items() if package["name"] == "rollcall"]
    seen = set(open_ids)
    while open_ids:
        for dependency in nodes[open_ids.pop()]["deps"]:
            is_normal = any(kind["kind"] is None for kind in dependency["dep_kinds"])
            if is_normal and dependency["pkg"] not in seen:
                seen.add(dependency["pkg"])
                open_ids.append(dependency["pkg"])
    # Packages without a source are workspace members.
    return sorted((packages[id] for id in seen if packages[id]["source"]), key=lambda package: package["name"])


def texts(package: Any) -> list[str]:
    folder = Path(package["manifest_path"]).parent
    files = sorted(file for file in folder.iterdir() if file.is_file() and file.name.lower().startswith(NAMES))
    return [file.read_text(errors="replace").strip() for file in files]


def swagger_ui(metadata: Any) -> Dependency:
    """Swagger UI, which api/build.rs embeds from a build dependency."""
    (package,) = (package for package in metadata["packages"] if package["name"] == "utoipa-swagger-ui-vendored")
    (path,) = Path(package["manifest_path"]).parent.glob("res/*.zip")
    version = path.stem.removeprefix("v")
    with ZipFile(path) as archive:
        notices = [archive.read(f"swagger-ui-{version}/{name}").decode().strip() for name in ("LICENSE", "NOTICE")]
    return Dependency("npm", "swagger-ui", version, "Apache-2.0", notices)


def dependencies(platform: str) -> list[Dependency]:
    command = ["cargo", "metadata", "--locked", "--format-version", "1", "--filter-platform", platform]
    metadata = json.loads(run(*command, cwd=ROOT, stderr=None))
    crates = [
        Dependency("cargo", crate["name"], crate["version"], crate["license"], texts(crate))
        for crate in compiled_in(metadata)
    ]
    return [*crates, swagger_ui(metadata)]


def notice(packages: list[Dependency]) -> str:
    """The content of THIRD-PARTY-LICENSES.txt."""
    lines = ["The rollcall binary contains these packages, each under its own license. The license texts follow.\n"]
    users: dict[str, list[str]] = {}
    for package in packages:
        name = f"{package.name} {package.version}"
        lines.append(f"{name}: {package.license or 'see the license text'}")
        for text in package.notices:
            users.setdefault(text, []).append(name)
    lines += [f"\n{'=' * 80}\n{', '.join(names)}\n{'-' * 80}\n{text}" for text, names in users.items()]
    return "\n".join(lines) + "\n"
