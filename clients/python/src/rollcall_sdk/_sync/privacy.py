# Generated from _async/privacy.py by `just sdk`. Do not edit.
"""The calls for who can see a user's last-seen time and devices."""

from typing import cast

from .._bodies import without_none
from .._ids import user_path
from ..schemas import Audience, Privacy
from .transport import SyncTransport


class SyncPrivacySettings:
    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def get(self, user: str) -> Privacy:
        return cast(Privacy, self._transport.call("GET", f"{user_path(user)}/privacy"))

    def set(self, user: str, *, last_seen: Audience | None = None, devices: Audience | None = None) -> Privacy:
        """Changes the given settings, and returns both. An omitted one stays unchanged."""
        body = without_none(last_seen=last_seen, devices=devices)
        return cast(Privacy, self._transport.call("PUT", f"{user_path(user)}/privacy", body))
