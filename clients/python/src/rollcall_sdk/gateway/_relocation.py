"""Decides when a gateway leaves a node that keeps rejecting its requests, and where it goes."""

import math
import time
from collections.abc import Awaitable, Callable

# The first check waits out a leader election. The interval then doubles.
INTERVAL_FIRST_S = 1
INTERVAL_MAX_S = 300
# The shortest stay after a move, which reopens every stream.
STAY_MIN_S = 30


class Relocation:
    def __init__(self) -> None:
        self._rejected_at = -math.inf
        self._interval = 0
        self._due_at = 0.0

    async def on_rejected(self, own: str, urls: list[str], admits: Callable[[str], Awaitable[bool]]) -> str | None:
        """Call it after `unavailable`. Returns the URL to move to, if any. `admits` tells whether a node has room."""
        # If this node has room, the cause is a partition, and every node would respond alike.
        if len(urls) > 1 and self._is_due() and not await admits(own):
            at = urls.index(own)
            for url in urls[at + 1 :] + urls[:at]:
                if await admits(url):
                    self._interval = max(self._interval, STAY_MIN_S)
                    self._due_at = time.monotonic() + self._interval
                    return url
        return None

    def _is_due(self) -> bool:
        now = time.monotonic()
        is_first, self._rejected_at = now - self._rejected_at > INTERVAL_MAX_S, now
        if not is_first and now < self._due_at:
            return False
        self._interval = INTERVAL_FIRST_S if is_first else min(2 * self._interval, INTERVAL_MAX_S)
        self._due_at = now + self._interval
        return not is_first
