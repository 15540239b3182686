"""A gateway's options and lifetime."""

import asyncio
import inspect
import itertools
import secrets
from collections.abc import Callable, Iterable
from ssl import SSLContext
from typing import Literal, Self

from .._async.client import AsyncRollcall
from .._errors import RollcallError
from .._ids import to_list, user_id
from .._retries import logger
from ..schemas import Activity
from ._connection import Connection
from ._frames import GatewayWelcome, checked_copy
from ._multiplexer import Multiplexer
from ._status_flush import CLOSE_MAX_S, StatusFlush
from ._stream import Stream
from ._stream_state import StreamState

# After this time without an `open`, the server itself ends the sessions that were not reopened.
RESUME_WINDOW_MAX_S = 600
CLOSE_NORMAL = 1000
CLOSE_WITH_GRACE = 4900


class Gateway:
    """One connection to Rollcall for all users of a connection server. Use it with `async with`, in one event loop.

    Leaving the block ends all sessions. After an exception or a cancellation, they stay for the grace period.

    Args:
        rollcall: Provides the URLs, the token, the timeout and the retries of the first connection.
        name: A label for the cluster status.
        resume: The resume token of this gateway's previous process.
        resume_window: With `resume`: the seconds for which that process's sessions stay, while its users return.
        on_connect: Called for each connection, and awaited if it is asynchronous. Save `resume` for the next process.
        ssl: A TLS context, for CA certificates.
    """

    def __init__(
        self,
        rollcall: AsyncRollcall,
        *,
        name: str | None = None,
        resume: str | None = None,
        resume_window: float = 30,
        on_connect: Callable[[GatewayWelcome], object] | None = None,
        ssl: SSLContext | None = None,
    ) -> None:
        if not 0 <= resume_window <= RESUME_WINDOW_MAX_S:
            raise ValueError("resume_window must be between 0 and 600 seconds")
        self._on_connect = on_connect
        self._callback: asyncio.Task[None] | None = None
        self._status_flush = StatusFlush(rollcall._transport)
        self._multiplexer = Multiplexer(resume_window, self._on_welcome, self._status_flush)
        self._connection = Connection(rollcall._transport, {"name": name, "resume": resume}, ssl, self._multiplexer)
        # A random start keeps clear of the IDs of the previous process.
        self._ids = itertools.count(secrets.randbits(52))
        self._task: asyncio.Task[None] | None = None
        self._error: Exception | None = None

    async def __aenter__(self) -> Self:
        if self._task:
            raise RuntimeError("a gateway connects only once: create a new one")
        self._task = asyncio.create_task(self._run())
        connected = asyncio.create_task(self._connection.was_connected.wait())
        try:
            await asyncio.wait([self._task, connected], return_when=asyncio.FIRST_COMPLETED)
        except asyncio.CancelledError:
            self._task.cancel()
            raise
        finally:
            connected.cancel()
        if self._error:
            raise self._error
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        await self.close(grace=kind is not None)

    def open(
        self,
        user: str,
        *,
        device: str | None = None,
        activity: Activity | None = None,
        watch: Literal["contacts", "none"] = "contacts",
        setting: bool = False,
        rooms: Iterable[str] | None = None,
        id: int | None = None,
    ) -> Stream:
        """Opens a stream for a user whom you have authenticated. The handle can be used immediately.

        Args:
            user: The user ID.
            device: The device type that watchers see. Default: `unknown`.
            activity: Default: `active`.
            watch: Whether the stream watches the user's contacts.
            setting: Whether the stream receives the user's manual status, snooze and quiet hours.
            rooms: The rooms that the user may join: IDs, or patterns such as `match-*`.
            id: The `id` of this user's stream in the previous process, to take over its session.
        """
        if not self._task or self._connection.is_closing:
            raise RollcallError("closed", "The gateway is closed. Connect a new one with `async with`.")
        number = next(self._ids) if id is None else id
        if type(number) is not int or not 0 <= number < 2**53 or number in self._multiplexer.streams:
            raise ValueError("id must be an integer from 0 to 2**53 - 1 that no open stream has")
        rooms = None if rooms is None else to_list(rooms, "rooms")
        options = {"device": device, "activity": activity, "watch": watch, "setting": setting, "rooms": rooms}
        entry = checked_copy({"stream": number, "user": user_id(user), **options})
        state = StreamState(entry, id is not None, self._multiplexer)
        self._multiplexer.open(state)
        return Stream(state)

    async def close(self, *, grace: bool = False) -> None:
        """Closes all streams, and sends their pending statuses. With `grace`, their sessions can be resumed."""
        if not self._task:
            return
        try:
            # A task that was just created for `set_status` has not started yet.
            await asyncio.sleep(0)
            self._end()
            if tasks := {*self._status_flush.running, *filter(None, [self._callback])} - {asyncio.current_task()}:
                await asyncio.wait(tasks, timeout=CLOSE_MAX_S)
            await self._connection.close(CLOSE_WITH_GRACE if grace else CLOSE_NORMAL)
        finally:
            self._task.cancel()
        await asyncio.wait([self._task])

    async def wait_closed(self) -> None:
        """Waits until the gateway has ended. Unless the app has closed it, this raises an error such as `replaced`."""
        if self._task:
            await asyncio.wait([self._task])
        if self._error:
            raise self._error

    def _on_welcome(self, welcome: GatewayWelcome) -> None:
        self._callback = asyncio.create_task(self._notify(welcome, self._callback))

    async def _notify(self, welcome: GatewayWelcome, previous: asyncio.Task[None] | None) -> None:
        # An older resume token must not be saved last.
        if previous and not previous.done():
            await asyncio.wait([previous])
        try:
            if self._on_connect and inspect.isawaitable(result := self._on_connect(welcome)):
                await result
        except Exception:
            logger.exception("on_connect has failed")

    async def _run(self) -> None:
        try:
            await self._connection.run()
        except Exception as error:
            logger.warning("the gateway has ended: %s", error)
            self._error = error
        finally:
            self._end()

    def _end(self) -> None:
        self._connection.is_closing = True
        self._multiplexer.end(self._error)
