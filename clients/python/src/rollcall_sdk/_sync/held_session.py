# Generated from _async/held_session.py by `just sdk`. Do not edit.
"""Keeps one HTTP session alive, and opens it again with its latest values if it ends early."""

from typing import Any, Unpack

from .._bodies import with_changes
from .._concurrency import SyncLock, SyncPause
from .._errors import RollcallError
from .._ids import session_path, user_path
from .._retries import logger, retry_delay
from ..schemas import Heartbeat, OpenedSession, OpenSession
from .transport import SyncTransport


class HeldSession:
    """The handle that `sessions.hold` gives its block.

    Attributes:
        user_deleted: Whether the session has ended because its user was deleted.
        banned: Whether it has ended because its user was banned.
    """

    def __init__(self, transport: SyncTransport, user: str, values: OpenSession, opened: OpenedSession) -> None:
        self.user_deleted = False
        self.banned = False
        self._transport = transport
        self._user = user
        self._values = with_changes(values, {})
        self._opened = opened
        self._has_ended = False
        # Requests run one at a time, so that only one of them reopens the session.
        self._lock = SyncLock()

    def update(self, **changes: Unpack[Heartbeat]) -> None:
        """Changes the session. Omitted fields stay, but `status` also replaces `text`. Does nothing after the end."""
        self._heartbeat({**changes})

    def end(self) -> None:
        """Ends the session before the block does. A failure is only logged."""
        with self._lock:
            if self._has_ended:
                return
            self._has_ended = True
            try:
                self._transport.call("DELETE", session_path(self._user, self._opened["session"]))
            except Exception as error:
                logger.warning("cannot end a held session, which will expire on its own: %s", error)

    def _keep_alive(self, pause: SyncPause) -> None:
        """Sends heartbeats until it is stopped, and then ends the session. No error may reach the block."""
        failures, delay = 0, self._opened["heartbeat_ms"] / 1000
        while not self._has_ended and pause(delay):
            try:
                self._heartbeat(None)
                failures, delay = 0, self._opened["heartbeat_ms"] / 1000
            except Exception as error:
                logger.warning("cannot extend a held session: %s", error)
                failures, delay = failures + 1, retry_delay(failures, error)
        self.end()

    def _heartbeat(self, changes: dict[str, Any] | None) -> None:
        with self._lock:
            if self._has_ended:
                return
            try:
                self._extend_or_reopen(changes)
            except RollcallError as error:
                if not (error.user_deleted or error.banned):
                    raise
                self._has_ended, self.user_deleted, self.banned = True, error.user_deleted, error.banned
                cause = "banned" if error.banned else "deleted"
                logger.warning("a held session has ended because its user was %s: %s", cause, error)

    def _extend_or_reopen(self, changes: dict[str, Any] | None) -> None:
        values = with_changes(self._values, changes or {})
        path = session_path(self._user, self._opened["session"])
        try:
            self._transport.call("PUT", path, changes, once=changes is None)
        except RollcallError as error:
            if error.code != "unknown_session" or error.user_deleted:
                raise
            self._opened = self._transport.call("POST", f"{user_path(self._user)}/sessions", values)
        self._values = values
