"""The file SHA256SUMS, in the format of sha256sum, which not every macOS has."""

import hashlib
from pathlib import Path

NAME = "SHA256SUMS"


def files(directory: Path) -> list[Path]:
    return sorted(file for file in directory.iterdir() if file.name != NAME)


def listing(directory: Path) -> str:
    return "".join(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n" for file in files(directory))


def write(directory: Path) -> None:
    (directory / NAME).write_text(listing(directory))


def match(directory: Path) -> bool:
    return (directory / NAME).is_file() and (directory / NAME).read_text() == listing(directory)
