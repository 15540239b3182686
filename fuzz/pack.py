#!/usr/bin/env python3
"""Converts between the packed fuzz corpus and the directories that `cargo fuzz` uses.

Usage: fuzz/pack.py pack|unpack

inputs/TARGET.txt is tracked. It has one line for each input, NAME:BASE64, sorted by name.
corpus/TARGET/ is not tracked. It has one file for each input.

Neither command removes an input. To pack a corpus that `cargo fuzz cmin` has minimized, delete inputs/TARGET.txt first.
"""

import base64
import sys
from pathlib import Path

PACKED = Path(__file__).parent / "inputs"
UNPACKED = Path(__file__).parent / "corpus"


def read_packed(file):
    lines = (line.rsplit(":", 1) for line in file.read_text().splitlines())
    return {name: base64.b64decode(text, validate=True) for name, text in lines}


def unpack():
    for file in sorted(PACKED.glob("*.txt")):
        directory = UNPACKED / file.stem
        directory.mkdir(parents=True, exist_ok=True)
        inputs = read_packed(file)
        for name, content in inputs.items():
            (directory / name).write_bytes(content)
        print(f"{file.stem}: unpacked {len(inputs)} inputs")


def pack():
    for directory in sorted(path for path in UNPACKED.glob("*") if path.is_dir()):
        file = PACKED / f"{directory.name}.txt"
        inputs = read_packed(file) if file.exists() else {}
        inputs.update((path.name, path.read_bytes()) for path in directory.iterdir())
        file.write_text("".join(f"{name}:{base64.b64encode(inputs[name]).decode()}\n" for name in sorted(inputs)))
        print(f"{file.stem}: packed {len(inputs)} inputs")


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["pack"]:
            pack()
        case ["unpack"]:
            unpack()
        case _:
            sys.exit(__doc__)
