"""Prints the licenses of all dependencies compiled into the binary, from the sources that cargo has fetched."""

import json
import subprocess
from pathlib import Path
from zipfile import ZipFile

# Prefixes of license file names.
NAMES = ("licen", "copying", "copyright", "notice", "unlicense")


def compiled_in(metadata):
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


def texts(package):
    folder = Path(package["manifest_path"]).parent
    files = sorted(file for file in folder.iterdir() if file.is_file() and file.name.lower().startswith(NAMES))
    return [file.read_text(errors="replace").strip() for file in files]


def swagger_ui(metadata):
    """The name, license and license texts of Swagger UI, which api/build.rs embeds from a build dependency."""
    (package,) = (package for package in metadata["packages"] if package["name"] == "utoipa-swagger-ui-vendored")
    (path,) = Path(package["manifest_path"]).parent.glob("res/*.zip")
    version = path.stem.removeprefix("v")
    with ZipFile(path) as archive:
        notices = [archive.read(f"swagger-ui-{version}/{name}").decode().strip() for name in ("LICENSE", "NOTICE")]
    return f"swagger-ui {version}", "Apache-2.0", notices


def main():
    host = subprocess.run(["rustc", "-vV"], check=True, capture_output=True, text=True).stdout
    host = next(line.split()[1] for line in host.splitlines() if line.startswith("host:"))
    command = ["cargo", "metadata", "--locked", "--format-version", "1", "--filter-platform", host]
    metadata = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)
    users = {}
    print("The rollcall binary contains these packages, each under its own license. The license texts follow.\n")
    crates = [(f"{crate['name']} {crate['version']}", crate["license"], texts(crate)) for crate in compiled_in(metadata)]
    for name, expression, notices in [*crates, swagger_ui(metadata)]:
        print(f"{name}: {expression or 'see the license text'}")
        for text in notices:
            users.setdefault(text, []).append(name)
    for text, names in users.items():
        print(f"\n{'=' * 80}\n{', '.join(names)}\n{'-' * 80}\n{text}")


if __name__ == "__main__":
    main()
