# Generated from _async/dnd.py by `just sdk`. Do not edit.
"""The calls for snoozes and quiet hours. They never change the manual status."""

from typing import Any, cast

from .._bodies import whole_seconds
from .._ids import user_path
from ..schemas import Dnd, DndSchedule
from .transport import SyncTransport


class SyncDoNotDisturb:
    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def get(self, user: str) -> Dnd:
        """Whether a snooze or quiet hours are active, and the schedule."""
        return self._call("GET", user, "")

    def snooze(self, user: str, expires_in: float) -> Dnd:
        """Turns do not disturb on for `expires_in` seconds, at most a year. It replaces an earlier snooze."""
        return self._call("PUT", user, "/snooze", {"expires_in_s": whole_seconds(expires_in)})

    def set_schedule(self, user: str, schedule: DndSchedule) -> Dnd:
        """Replaces the weekly quiet hours."""
        return self._call("PUT", user, "/schedule", dict(schedule))

    def delete_schedule(self, user: str) -> Dnd:
        """Deletes the quiet hours."""
        return self._call("DELETE", user, "/schedule")

    def end(self, user: str) -> Dnd:
        """Ends the snooze and the periods that are running. The next period applies again."""
        return self._call("DELETE", user, "")

    def _call(self, method: str, user: str, path: str, body: dict[str, Any] | None = None) -> Dnd:
        return cast(Dnd, self._transport.call(method, f"{user_path(user)}/dnd{path}", body))
