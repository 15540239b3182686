"""HTTP sessions, and holding one open with heartbeats."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from typing import Unpack, cast

from .._concurrency import AsyncPause, async_background
from .._errors import RollcallError
from .._ids import session_path, user_path
from .._retries import logger, retry_delay
from ..schemas import Heartbeat, OpenedSession, OpenSession, Session, Sessions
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
    async def hold(self, user: str, **options: Unpack[OpenSession]) -> AsyncIterator[None]:
        """Keeps a session open during the block. If the session cannot be opened, the block does not run.

        Later failures are logged, and a session that has ended early is opened again, unless the user was deleted.
        """
        opened = await self.open(user, **options)
        async with async_background(partial(self._keep_alive, user, options, opened)):
            yield

    async def _keep_alive(self, user: str, options: OpenSession, opened: OpenedSession, pause: AsyncPause) -> None:
        """Sends heartbeats until it is stopped, and then ends the session. No error may reach the block."""
        failures, delay = 0, opened["heartbeat_ms"] / 1000
        while await pause(delay):
            try:
                if not await self._extend(user, opened["session"]):
                    opened = await self.open(user, **options)
                failures, delay = 0, opened["heartbeat_ms"] / 1000
            except Exception as error:
                if isinstance(error, RollcallError) and error.user_deleted:
                    logger.warning("a held session has ended because its user was deleted: %s", error)
                    return
                logger.warning("cannot extend a held session: %s", error)
                failures, delay = failures + 1, retry_delay(failures, error)
        try:
            await self.end(user, opened["session"])
        except Exception as error:
            logger.warning("cannot end a held session, which will expire on its own: %s", error)

    async def _extend(self, user: str, session: str) -> bool:
        """Sends one heartbeat. Returns whether the session is still live. Raises if the user was deleted."""
        try:
            await self._transport.call("PUT", session_path(user, session), once=True)
        except RollcallError as error:
            if error.code == "unknown_session" and not error.user_deleted:
                return False
            raise
        return True
