"""The app's handle on one user's stream."""

import asyncio
from collections.abc import Iterable
from typing import Any, Self, Unpack, cast

from .._bodies import status_body
from .._ids import chunks, to_list
from ..schemas import Heartbeat, ManualStatus
from ._frames import MAX_ENTRIES, StreamEvent
from ._requests import result_of
from ._stream_state import StreamState


class Stream:
    """A user's session, with that user's permissions. Calls wait for a connection, and the last value wins.

    Read its events with `async for`. The loop ends if the app closes the stream or the gateway. Any other end raises.
    """

    def __init__(self, state: StreamState) -> None:
        self.id = state.id
        self.user: str = state.entry["user"]
        self._state = state

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> StreamEvent:
        while await self._state.until(lambda: self._state.events):
            await self._state.owner.pacer.turn()
            if self._state.events:
                return cast(StreamEvent, self._state.events.pop())
        raise self._state.closed_error() if self._state.error else StopAsyncIteration

    async def wait_opened(self) -> None:
        """Waits until the session is durable. Raises if the stream has ended."""
        if not await self._state.until(lambda: self._state.phase == "open"):
            raise self._state.closed_error()

    async def update(self, **changes: Unpack[Heartbeat]) -> None:
        """Changes the session. Omitted fields stay, but `status` also replaces `text`. An empty `meta` clears it."""
        activity = changes.pop("activity", None)
        await self._call("activity", state=activity, **changes)

    async def set_status(
        self,
        status: ManualStatus,
        *,
        text: str | None = None,
        meta: dict[str, Any] | None = None,
        expires_in: float | None = None,
        show_offline: bool = False,
        dismiss: Iterable[str] | None = None,
        clear_offline_text: bool = False,
    ) -> None:
        """Replaces the manual status on all of the user's devices. Call it only for the user's own choice."""
        body = status_body(status, text, meta, expires_in, show_offline, dismiss, clear_offline_text)
        await self._call("status", **body)

    async def clear_status(self) -> None:
        await self._call("clear_status")

    async def watch(self, users: Iterable[str]) -> None:
        """Watches users. Their presences arrive as events."""
        await self._in_parts("watch", users)

    async def unwatch(self, users: Iterable[str]) -> None:
        await self._in_parts("unwatch", users)

    async def follow(self, group: str) -> None:
        """Follows the roster of one of the user's groups."""
        await self._call("follow", group=group)

    async def unfollow(self, group: str) -> None:
        await self._call("unfollow", group=group)

    async def join(self, room: str, *, state: dict[str, Any] | None = None, listed: bool = True) -> None:
        """Joins a room that the stream's `rooms` permit. With `listed=False`, the member is only counted."""
        await self._call("join", room=room, state=state, listed=listed)

    async def observe(self, room: str) -> None:
        """Receives a room's members without being listed or counted. It ends a membership, and `join` starts one."""
        await self._call("join", room=room, observe=True)

    async def set_state(self, room: str, state: dict[str, Any]) -> None:
        """Replaces the member's state. Of the calls that wait for a room, only the last is sent."""
        await self._call("state", room=room, state=state)

    async def leave(self, room: str) -> None:
        await self._call("leave", room=room)

    async def close(self, *, grace: bool = False) -> None:
        """Ends the session. A pending status is still sent, and other calls fail with `closed`. Returns within 10 s.

        With `grace`, the session stays for the grace period, so that a user who reconnects does not appear offline.
        """
        try:
            # A task that was just created for `set_status` has not started yet.
            await asyncio.sleep(0)
        finally:
            pending = self._state.owner.close(self._state, bool(grace))
        for each in pending:
            await asyncio.shield(each)

    async def _call(self, kind: str, **fields: object) -> None:
        await result_of(self._state.request(kind, **fields))

    async def _in_parts(self, kind: str, users: Iterable[str]) -> None:
        requests = [self._state.request(kind, users=part) for part in chunks(to_list(users, "users"), MAX_ENTRIES)]
        for request in requests:
            await result_of(request)
