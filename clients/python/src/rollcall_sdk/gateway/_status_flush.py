"""Sends the manual status that a closed stream has left pending. It outlasts the session, so it must not be dropped."""

import asyncio
import itertools
from contextlib import suppress

from .._async.transport import AsyncTransport
from .._errors import RollcallError, is_transient
from .._ids import session_path, user_path
from .._retries import logger, retry_delay
from ._frames import Frame, Outgoing
from ._requests import Request
from ._stream_state import StreamState

# The longest wait in `close`. It covers a failover, and fits into the usual 30 s for a shutdown.
CLOSE_MAX_S = 10
# These leave time for other nodes after a frozen one.
ATTEMPT_MAX_S = 3
RETRY_DELAY_MAX_S = 1
# Closing many streams during an outage must not use up the process's sockets.
MAX_HTTP_REQUESTS = 64


def _settle(request: Request, failure: Exception | None) -> None:
    request.settle(failure)
    if failure:
        logger.warning("cannot set the status of a closed stream: %s", failure)


class StatusFlush:
    def __init__(self, transport: AsyncTransport) -> None:
        self.running: set[asyncio.Task[None]] = set()
        self._transport = transport
        self._unsent: dict[int, Frame] = {}
        self._replies: dict[int, asyncio.Future[bool]] = {}
        # Negative, so that a new stream with the same ID does not take the reply for its own.
        self._ids = itertools.count(-1, -1)
        self._http_requests = asyncio.Semaphore(MAX_HTTP_REQUESTS)

    def start(self, stream: StreamState) -> asyncio.Task[None] | None:
        """Takes over the pending status of a stream that is about to close, if any."""
        if not (requests := stream.requests.take_statuses()):
            return None
        order, newest, number = stream.order, requests[0], next(self._ids)
        order.hiding += any(each.hides for each in requests)
        # Opening the stream for this could create a session, and show the user online.
        if stream.phase != "waiting" and not order.is_outdated(newest.number) and order.acquire(stream):
            self._unsent[number] = {"stream": stream.id, "frame": newest.frame | {"id": number}}
            self._replies[number] = asyncio.Future()
        self.running.add(task := asyncio.create_task(self._flush(stream, requests, number)))
        task.add_done_callback(self.running.discard)
        return task

    def next_frame(self) -> Outgoing | None:
        """These frames have to precede their streams' `close`."""
        if not self._unsent:
            return None
        return Outgoing({"type": "send", "frames": [self._unsent.pop(next(iter(self._unsent)))]})

    def receive(self, frame: Frame) -> None:
        if frame["type"] in ("ok", "error"):
            self._on_reply(frame["id"], frame["type"] == "ok")

    def on_lost(self) -> None:
        for number in self._replies:
            self._on_reply(number, False)

    def _on_reply(self, number: int, is_stored: bool) -> None:
        self._unsent.pop(number, None)
        if (reply := self._replies.get(number)) and not reply.done():
            reply.set_result(is_stored)

    async def _flush(self, stream: StreamState, requests: list[Request], number: int) -> None:
        """Sends the newest status. If that fails, an earlier one takes its place."""
        unsettled = list(requests)
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(CLOSE_MAX_S):
                    if await self._over_stream(number):
                        stream.order.on_stored(requests[0].number)
                        unsettled.pop(0).settle(None)
                    stream.order.release(stream)
                    while unsettled:
                        failure = await self._over_http(stream, unsettled[0])
                        _settle(unsettled.pop(0), failure)
        finally:
            stream.order.hiding -= any(each.hides for each in requests)
            stream.order.release(stream)
            detail = f"The stream of {stream.entry['user']} was closed, and its last status is not confirmed."
            for request in unsettled:
                _settle(request, RollcallError("closed", detail))

    async def _over_stream(self, number: int) -> bool:
        if number not in self._replies:
            return False
        await asyncio.wait([self._replies[number]], timeout=ATTEMPT_MAX_S)
        self._on_reply(number, False)
        return self._replies.pop(number).result()

    async def _over_http(self, stream: StreamState, request: Request) -> Exception | None:
        """Returns the error, if it fails permanently."""
        failures, cause = 0, None
        while not stream.order.is_outdated(request.number):
            try:
                async with self._http_requests:
                    if await self._write(stream, request):
                        break
            except Exception as error:
                if not (isinstance(error, RollcallError) and is_transient(error)):
                    return error
                cause = error
            finally:
                stream.order.release(stream)
            await asyncio.sleep(min(retry_delay(failures, cause), RETRY_DELAY_MAX_S))
            failures += 1
        return None

    async def _write(self, stream: StreamState, request: Request) -> bool:
        """Returns False if another stream is sending a status."""
        user, order = stream.entry["user"], stream.order
        try:
            # A status would create a deleted user again. A heartbeat for an unknown session reveals the deletion.
            await self._call("PUT", session_path(user, "deletion-check"), None)
        except RollcallError as error:
            if error.user_deleted:
                raise RollcallError("revoked", f"The status was not set, because {user} was deleted.") from None
            if error.code != "unknown_session":
                raise
        if order.is_outdated(request.number):
            return True
        if not order.acquire(stream):
            return False
        body = dict(request.frame)
        method = "PUT" if body.pop("type") == "status" else "DELETE"
        await self._call(method, f"{user_path(user)}/status", body or None)
        order.on_stored(request.number)
        return True

    async def _call(self, method: str, path: str, body: Frame | None) -> None:
        url = self._transport.urls.current
        try:
            async with asyncio.timeout(ATTEMPT_MAX_S):
                await self._transport.call(method, path, body, once=True)
        except TimeoutError:
            self._transport.urls.fail_over(url)
            raise RollcallError("timeout", f"{url} did not respond in time.") from None
