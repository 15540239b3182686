# Generated from _async/sessions.py by `just sdk`. Do not edit.
"""HTTP sessions, and holding one open with heartbeats."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Unpack, cast

from .._concurrency import SyncPause, sync_background
from .._errors import RollcallError
from .._ids import session_path, user_path
from .._retries import logger, retry_delay
from ..schemas import Heartbeat, OpenedSession, OpenSession, Session, Sessions
from .transport import SyncTransport


class SyncSessions:
    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def list(self, user: str) -> list[Session]:
        """The user's live sessions, oldest first."""
        response: Sessions = self._transport.call("GET", f"{user_path(user)}/sessions")
        return response["sessions"]

    def open(self, user: str, **options: Unpack[OpenSession]) -> OpenedSession:
        """Opens a session. It needs a heartbeat every `heartbeat_ms`; `hold` sends those."""
        return cast(OpenedSession, self._transport.call("POST", f"{user_path(user)}/sessions", {**options}))

    def heartbeat(self, user: str, session: str, **changes: Unpack[Heartbeat]) -> None:
        """Extends a session, and optionally changes it. Fails with `unknown_session` if it has ended."""
        self._transport.call("PUT", session_path(user, session), {**changes})

    def end(self, user: str, session: str) -> None:
        """Ends a session. If it belongs to a WebSocket, the server closes that."""
        self._transport.call("DELETE", session_path(user, session))

    @contextmanager
    def hold(self, user: str, **options: Unpack[OpenSession]) -> Iterator[None]:
        """Keeps a session open during the block. If the session cannot be opened, the block does not run.

        Later failures are logged, and a session that has ended early is opened again, unless the user was deleted.
        """
        opened = self.open(user, **options)
        with sync_background(partial(self._keep_alive, user, options, opened)):
            yield

    def _keep_alive(self, user: str, options: OpenSession, opened: OpenedSession, pause: SyncPause) -> None:
        """Sends heartbeats until it is stopped, and then ends the session. No error may reach the block."""
        failures, delay = 0, opened["heartbeat_ms"] / 1000
        while pause(delay):
            try:
                if not self._extend(user, opened["session"]):
                    opened = self.open(user, **options)
                failures, delay = 0, opened["heartbeat_ms"] / 1000
            except Exception as error:
                if isinstance(error, RollcallError) and error.user_deleted:
                    logger.warning("a held session has ended because its user was deleted: %s", error)
                    return
                logger.warning("cannot extend a held session: %s", error)
                failures, delay = failures + 1, retry_delay(failures, error)
        try:
            self.end(user, opened["session"])
        except Exception as error:
            logger.warning("cannot end a held session, which will expire on its own: %s", error)

    def _extend(self, user: str, session: str) -> bool:
        """Sends one heartbeat. Returns whether the session is still live. Raises if the user was deleted."""
        try:
            self._transport.call("PUT", session_path(user, session), once=True)
        except RollcallError as error:
            if error.code == "unknown_session" and not error.user_deleted:
                return False
            raise
        return True
