"""Lets the streams' readers run in time slices, so that slow ones delay neither the pings nor the socket."""

import asyncio
import time
from collections import OrderedDict
from itertools import islice

# How long readers run before the event loop gets a turn. An app that keeps up rarely needs longer for a frame.
SLICE_S = 0.01
# The readers that are woken for a slice. Waking those that get no turn then takes a fraction of it.
WAKE_MAX = 256


class Pacer:
    def __init__(self) -> None:
        self._waiting: OrderedDict[asyncio.Event, None] = OrderedDict()
        self._slice_end: float | None = None

    async def turn(self) -> None:
        """Waits until the caller may handle one event. Yielding would not do: all readers would run in between."""
        if self._has_time() and not self._waiting:
            return
        woken = asyncio.Event()
        self._waiting[woken] = None
        try:
            while await woken.wait() and not self._has_time():
                woken.clear()
        finally:
            del self._waiting[woken]
            # The next slice has to follow even if all woken readers were canceled.
            self._has_time()

    def _has_time(self) -> bool:
        if self._slice_end is not None:
            return time.monotonic() < self._slice_end
        self._slice_end = time.monotonic() + SLICE_S
        asyncio.get_running_loop().call_soon(self._end_slice)
        return True

    def _end_slice(self) -> None:
        self._slice_end = None
        for woken in islice(self._waiting, WAKE_MAX):
            woken.set()
