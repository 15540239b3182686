"""HTTP sessions."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Unpack, cast

from .._concurrency import async_background
from .._ids import session_path, user_path
from ..schemas import Heartbeat, OpenedSession, OpenSession, Session, Sessions
from .held_session import AsyncHeldSession
from .transport import AsyncTransport


class AsyncSessions:
    def __init__(self, transport: AsyncTransport) -> None:
        self._transport = transport

    async def list(self, user: str) -> list[Session]:
        """The user's live sessions, oldest first."""
        response: Sessions = await self._transport.call("GET", f"{user_path(user)}/sessions")
        return response["sessions"]

    async def open(self, user: str, **options: Unpack[OpenSession]) -> OpenedSession:
        """Opens a session. It needs a heartbeat every `heartbeat_ms`; `hold` sends those."""
        return cast(OpenedSession, await self._transport.call("POST", f"{user_path(user)}/sessions", {**options}))

    async def heartbeat(self, user: str, session: str, **changes: Unpack[Heartbeat]) -> None:
        """Extends a session, and optionally changes it. Fails with `unknown_session` if it has ended."""
        await self._transport.call("PUT", session_path(user, session), {**changes})

    async def end(self, user: str, session: str) -> None:
        """Ends a session. If it belongs to a WebSocket, the server closes that."""
        await self._transport.call("DELETE", session_path(user, session))

    @asynccontextmanager
    async def hold(self, user: str, **options: Unpack[OpenSession]) -> AsyncIterator[AsyncHeldSession]:
        """Keeps a session open during the block. If the session cannot be opened, the block does not run.

        Later failures are logged. A session that ends early is opened again, unless the user was deleted or banned.
        """
        session = AsyncHeldSession(self._transport, user, options, await self.open(user, **options))
        async with async_background(session._keep_alive):
            yield session
