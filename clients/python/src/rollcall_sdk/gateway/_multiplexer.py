"""Carries many streams over one connection: it batches their frames, routes events, and reopens them."""

import asyncio
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from typing import cast

from .._errors import RollcallError
from .._retries import logger, retry_delay
from ._frames import BATCH_BYTES, MAX_ENTRIES, RETRYABLE, Frame, GatewayWelcome, Outgoing, encode, frame_error
from ._stream_state import StreamState

# The server's limit for unanswered `open` frames.
MAX_OPENS = 4

# A set that keeps its order.
Queue = dict[StreamState, None]


@dataclass(eq=False)
class Closing:
    grace: bool
    ids: list[int] = field(default_factory=list)
    is_sent: bool = False
    done: asyncio.Event = field(default_factory=asyncio.Event)


class Multiplexer:
    def __init__(self, resume_window: float, on_connect: Callable[[GatewayWelcome], None] | None) -> None:
        self.wake = asyncio.Event()
        self.streams: dict[int, StreamState] = {}
        self._resume_window = resume_window
        self._on_connect = on_connect
        self._to_open: Queue = {}
        self._to_send: Queue = {}
        self._closing: list[Closing] = []
        # The streams that `synced` waits for, because it ends the sessions and room members that were not named again.
        self._restoring: set[StreamState] = set()
        # The timers of the current connection.
        self._timers: set[asyncio.TimerHandle] = set()
        self._resume_until: float | None = None
        self._sync_is_due = False
        self._is_connected = False
        self._opens = 0

    def open(self, stream: StreamState) -> None:
        self.streams[stream.id] = stream
        self._to_open[stream] = None
        if stream.has_session:
            self._restoring.add(stream)
        self.wake.set()

    def schedule(self, stream: StreamState) -> None:
        (self._to_send if stream.phase == "open" else self._to_open)[stream] = None
        self.wake.set()

    def on_restored(self, stream: StreamState) -> None:
        self._restoring.discard(stream)
        self.wake.set()

    def close(self, stream: StreamState, grace: bool, error: Exception | None = None) -> asyncio.Event | None:
        if stream.phase == "closed":
            return None
        if error:
            logger.warning("closing a stream: %s", error)
        self.remove(stream, error)
        # This keeps the queue from growing during an outage. `synced` ends a session that was never confirmed.
        if not self._is_connected and not stream.has_session:
            return None
        for batch in reversed(self._closing):
            if not batch.is_sent and batch.grace == grace and len(batch.ids) < MAX_ENTRIES:
                break
        else:
            self._closing.append(batch := Closing(grace))
        batch.ids.append(stream.id)
        return batch.done if self._is_connected else None

    def remove(self, stream: StreamState, error: Exception | None) -> None:
        del self.streams[stream.id]
        self._to_open.pop(stream, None)
        self._to_send.pop(stream, None)
        self.on_restored(stream)
        stream.on_closed(error)

    def on_welcome(self, frame: Frame) -> None:
        self._is_connected = True
        for stream in self.streams.values():
            stream.lacks_values |= not frame["resumed"]
        if self._resume_until is None:
            self._resume_until = time.monotonic() + (self._resume_window if frame["resumed"] else 0)
        self._after(self._resume_until - time.monotonic(), self._request_sync)
        self.wake.set()
        if self._on_connect:
            asyncio.get_running_loop().call_soon(self._on_connect, cast(GatewayWelcome, frame))

    def on_lost(self) -> None:
        while self._timers:
            self._timers.pop().cancel()
        for batch in self._closing:
            batch.done.set()
            if batch.is_sent:
                self._close_again(batch)
        self._to_send.clear()
        self._is_connected = self._sync_is_due = False
        self._opens = 0
        for stream in list(self.streams.values()):
            # An unanswered `open` may have created a session, which the next one does not report as new.
            stream.lacks_values |= stream.phase == "opening"
            self.open(stream)
            stream.on_interrupted()

    def on_frame(self, frame: Frame) -> None:
        if frame["type"] == "deliver":
            for delivery in frame["frames"]:
                for stream in self._find(delivery["to"]):
                    stream.receive(delivery["frame"])
        elif frame["type"] == "closed":
            for stream in self._find(frame["streams"]):
                if frame["reason"] == "revoked":
                    self.remove(stream, RollcallError("revoked", "The session or its user was deleted."))
                elif stream.phase == "open":
                    self._reopen(stream, None)

    def next_frame(self) -> Outgoing | None:
        for closing in self._closing:
            if not closing.is_sent:
                closing.is_sent = True
                frame = {"type": "close", "streams": closing.ids, "grace": closing.grace}
                return Outgoing(frame, partial(self._on_closed, closing))
        if self._to_open and self._opens < MAX_OPENS:
            self._opens += 1
            batch = _take_batch(self._to_open)
            return Outgoing({"type": "open", "streams": list(batch.values())}, partial(self._on_opened, batch))
        if self._sync_is_due and not self._restoring:
            self._sync_is_due = False
            return Outgoing({"type": "synced"}, lambda reply: self._retries(reply, self._request_sync))
        if self._to_send:
            return Outgoing({"type": "send", "frames": list(_take_batch(self._to_send).values())})
        return None

    def _find(self, ids: list[int]) -> Iterable[StreamState]:
        return filter(None, map(self.streams.get, ids))

    def _reopen(self, stream: StreamState, error: Exception | None) -> None:
        self._to_send.pop(stream, None)
        if stream.has_session:
            self._restoring.add(stream)
        stream.on_interrupted()
        stream.retry(error)

    def _on_opened(self, streams: Iterable[StreamState], reply: Frame) -> None:
        self._opens -= 1
        created = set(reply.get("new", ()))
        failed = {failure["stream"]: failure for failure in reply.get("failed", ())}
        error = None
        for stream in streams:
            if stream.phase == "closed":
                continue
            failure = reply if reply["type"] == "error" else failed.get(stream.id)
            if not failure:
                stream.on_opened(stream.id in created)
            elif (error := frame_error(failure)).code in RETRYABLE:
                self._reopen(stream, error)
            else:
                self.remove(stream, error)
        if error:
            logger.warning("cannot open a stream: %s", error)

    def _close_again(self, batch: Closing) -> None:
        # The app may have used an ID again.
        batch.ids = [number for number in batch.ids if number not in self.streams]
        batch.is_sent = False

    def _on_closed(self, batch: Closing, reply: Frame) -> None:
        if not self._retries(reply, partial(self._close_again, batch)):
            self._closing.remove(batch)
            batch.done.set()

    def _request_sync(self) -> None:
        self._sync_is_due = True

    def _retries(self, reply: Frame, again: Callable[[], None]) -> bool:
        """Logs an error reply. If it is transient, this returns True and calls `again` later."""
        if reply["type"] != "error":
            return False
        error = frame_error(reply)
        logger.warning("cannot end the sessions of closed streams: %s", error)
        if error.code in RETRYABLE:
            self._after(retry_delay(0, error), again)
        return error.code in RETRYABLE

    def _after(self, seconds: float, then: Callable[[], None]) -> None:
        def fire() -> None:
            self._timers.discard(timer)
            then()
            self.wake.set()

        timer = asyncio.get_running_loop().call_later(seconds, fire)
        self._timers.add(timer)


def _take_batch(queue: Queue) -> dict[StreamState, Frame]:
    """Removes as many streams from the queue as fit into a frame, and returns them with their entries."""
    batch, size = {}, 0
    for stream in queue:
        batch[stream] = stream.take()
        size += len(encode(batch[stream]))
        if len(batch) == MAX_ENTRIES or size > BATCH_BYTES:
            break
    for stream in batch:
        del queue[stream]
    return batch
