"""The request bodies that HTTP calls and gateway streams share."""

import math
from collections.abc import Mapping
from copy import deepcopy
from typing import Any


def status_body(status: str, text: str | None, meta: dict[str, Any] | None, expires_in: float | None) -> dict[str, Any]:
    seconds = None if expires_in is None else math.ceil(expires_in)
    return {"status": status, "text": text, "meta": meta, "expires_in_s": seconds}


def with_changes(values: Mapping[str, Any], changes: Mapping[str, Any]) -> dict[str, Any]:
    """Returns a copy of a session's values, with changes applied as the server does."""
    given = {name: changes[name] for name in ("activity", "status", "meta") if changes.get(name) is not None}
    if "status" in given:
        given["text"] = changes.get("text")
    return deepcopy({**values, **given})
