"""Makes a user's newest manual status win across their streams, whose requests the server executes in any order."""

import asyncio
from collections.abc import Callable

from ._requests import Requests


class StatusOrder:
    def __init__(self) -> None:
        # The flushes with an `invisible`, which the user's other streams wait for.
        self.hiding = 0
        # The requests of the streams that have set `invisible`, until they close.
        self.hiders: list[Requests] = []
        self._chosen = 0
        self._stored = 0
        self._writer: object = None
        self._waiting: set[Callable[[], None]] = set()

    def next_number(self) -> int:
        self._chosen += 1
        return self._chosen

    def is_outdated(self, number: int) -> bool:
        """Only a stored status outdates earlier ones, because a pending one may be invalid."""
        return number < self._stored

    def follows_invisible(self, number: int) -> bool:
        """Whether an `invisible` that was set before this call is pending on any stream."""
        return any(self._stored <= each < number for requests in self.hiders for each in requests.hiding)

    def on_stored(self, number: int) -> None:
        self._stored = max(self._stored, number)

    def acquire(self, stream: object) -> bool:
        """Returns whether the stream may send a status. Only one at a time may."""
        self._writer = self._writer or stream
        return self._writer is stream

    def release(self, stream: object) -> None:
        if self._writer is stream:
            self._writer = None
        self.wake()

    def wake(self) -> None:
        while self._waiting:
            asyncio.get_running_loop().call_soon(self._waiting.pop())

    def after_release(self, wake: Callable[[], None]) -> None:
        self._waiting.add(wake)
