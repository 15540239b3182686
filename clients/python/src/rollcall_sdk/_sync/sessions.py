# Generated from _async/sessions.py by `just sdk`. Do not edit.
"""HTTP sessions."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Unpack, cast

from .._concurrency import sync_background
from .._ids import session_path, user_path
from ..schemas import Heartbeat, OpenedSession, OpenSession, Session, Sessions
from .held_session import HeldSession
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
    def hold(self, user: str, **options: Unpack[OpenSession]) -> Iterator[HeldSession]:
        """Keeps a session open during the block. If the session cannot be opened, the block does not run.

        Later failures are logged. A session that ends early is opened again, unless the user was deleted or banned.
        """
        session = HeldSession(self._transport, user, options, self.open(user, **options))
        with sync_background(session._keep_alive):
            yield session
