"""Checks that each operation that the scope `service` may call has a method in every server SDK, or a stated reason.

The operations come from docs/reference/openapi.json, and their methods from sdk_methods.toml. It reads the SDKs'
sources, and needs no compiler. Each SDK's own tests check what its methods send.
"""

import json
import re
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TABLE = Path(__file__).with_suffix(".toml")

# The method names of each class.
Classes = dict[str, list[str]]


def service_operations() -> Iterator[str]:
    for path in json.loads((ROOT / "docs/reference/openapi.json").read_text())["paths"].values():
        for operation in path.values():
            if not operation.get("security"):
                continue
            # The document names the scopes only in the last sentence of a description.
            scopes = re.search(r"^(?:Requires|Accepts) .*` scope\.\Z", operation["description"], re.MULTILINE)
            if not scopes:
                sys.exit(f"{operation['operationId']}: its description does not end with the required scope")
            if "`service`" in scopes[0]:
                yield operation["operationId"]


def read(pattern: str) -> str:
    return "\n".join(path.read_text() for path in sorted((ROOT / "clients").glob(pattern)))


def classes_in(source: str, header: str, method: str) -> Classes:
    """The body of a class consists of the indented and empty lines after its header."""
    bodies = re.findall(rf"^{header}.*\n((?: .*\n|\n)*)", source, re.MULTILINE)
    return {name: re.findall(method, body, re.MULTILINE) for name, body in bodies}


def client_methods(classes: Classes, client: str, fields: list[tuple[str, str]]) -> list[str]:
    """The client's own methods, and those of its fields, such as `presences.get`."""
    return classes[client] + [f"{field}.{method}" for field, kind in fields for method in classes.get(kind, [])]


def typescript_methods() -> list[str]:
    classes = classes_in(read("typescript/src/server/*.ts"), r"export class (\w+)", r"^  (?:async )?\*?(\w+)[(<]")
    fields = re.findall(r"^  readonly (\w+): (\w+);", read("typescript/src/server/client.ts"), re.MULTILINE)
    return client_methods(classes, "Rollcall", fields)


def python_methods() -> list[str]:
    """The synchronous client is generated from the asynchronous one."""
    source = read("python/src/rollcall_sdk/_async/*.py") + read("python/src/rollcall_sdk/gateway/_gateway.py")
    classes = classes_in(source, r"class (\w+)", r"^    (?:async )?def ([a-z]\w*|__\w+)")
    fields = re.findall(r"self\.([a-z]\w*) = (\w+)\(", read("python/src/rollcall_sdk/_async/client.py"))
    return client_methods(classes, "AsyncRollcall", fields) + [f"Gateway.{method}" for method in classes["Gateway"]]


def go_methods() -> list[str]:
    classes: Classes = {}
    for kind, method in re.findall(r"^func \(\w+ \*?(\w+)\S*\) ([A-Z]\w*)", read("go/*.go"), re.MULTILINE):
        classes.setdefault(kind, []).append(method)
    return client_methods(classes, "Client", re.findall(r"c\.([A-Z]\w*) = (\w+)", read("go/client.go")))


def normalized(name: str) -> str:
    return name.replace("_", "").lower()


def problems(operations: set[str], methods: dict[str, str | dict[str, str]], reasons: dict[str, str]) -> Iterator[str]:
    for operation in sorted(operations - methods.keys() - {name for name, why in reasons.items() if why.strip()}):
        yield f"{operation}: add a method to each SDK and list it in {TABLE.name}, or state a reason there"
    for operation in sorted((methods.keys() | reasons.keys()) - operations):
        yield f"{operation}: `service` has no such operation, so remove it from {TABLE.name}"
    for operation in sorted(methods.keys() & reasons.keys()):
        yield f"{operation}: it has a method, so remove its reason from {TABLE.name}"
    for sdk, found in {"typescript": typescript_methods(), "python": python_methods(), "go": go_methods()}.items():
        existing = set(map(normalized, found))
        for operation, names in methods.items():
            name = names if isinstance(names, str) else names.get(sdk, "for it")
            if normalized(name) not in existing:
                yield f"{operation}: clients/{sdk} has no method {name}"


def main() -> None:
    table = tomllib.loads(TABLE.read_text())
    methods, reasons = table["methods"], table["reasons"]
    if found := list(problems(set(service_operations()), methods, reasons)):
        sys.exit("\n".join(found))
    print(f"{len(methods)} operations have a method in every server SDK, and {len(reasons)} have a reason")


if __name__ == "__main__":
    main()
