"""Sends the manual status that a closed stream has left pending. It outlasts the session, so it must not be dropped."""

import asyncio
import itertools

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


class StatusFlush:
    def __init__(self, transport: AsyncTransport) -> None:
        self.running: set[asyncio.Task[None]] = set()
        self._transport = transport
        # The status that may still be retried for each user.
        self._newest: dict[str, Request] = {}
        self._unsent: dict[int, Frame] = {}
        self._replies: dict[int, asyncio.Future[bool]] = {}
        # Negative, so that a new stream with the same ID does not take the reply for its own.
        self._ids = itertools.count(-1, -1)
        self._http_requests = asyncio.Semaphore(MAX_HTTP_REQUESTS)

    def start(self, stream: StreamState) -> asyncio.Task[None] | None:
        """Takes over the pending status of a stream that is about to close, if any."""
        if not (request := stream.requests.take_status()):
            return None
        user, number = stream.entry["user"], next(self._ids)
        self._newest[user] = request
        # Opening the stream for this could create a session, and show the user online.
        if stream.phase != "waiting":
            self._unsent[number] = {"stream": stream.id, "frame": request.frame | {"id": number}}
            self._replies[number] = asyncio.Future()
        self.running.add(task := asyncio.create_task(self._flush(user, request, number)))
        task.add_done_callback(self.running.discard)
        return task

    def cancel(self, user: str) -> None:
        """The user has chosen a newer status, which a retry must not overwrite."""
        self._newest.pop(user, None)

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

    async def _flush(self, user: str, request: Request, number: int) -> None:
        detail = f"The stream of {user} was closed, and its last status is not confirmed."
        failure: Exception | None = RollcallError("closed", detail)
        try:
            async with asyncio.timeout(CLOSE_MAX_S):
                if await self._over_stream(number) or await self._over_http(user, request):
                    failure = None
        except TimeoutError:
            pass
        except Exception as error:
            failure = error
        finally:
            if self._newest.get(user) is request:
                self.cancel(user)
            request.settle(failure)
            if failure:
                logger.warning("cannot set the status of a closed stream: %s", failure)

    async def _over_stream(self, number: int) -> bool:
        if number not in self._replies:
            return False
        await asyncio.wait([self._replies[number]], timeout=ATTEMPT_MAX_S)
        self._on_reply(number, False)
        return self._replies.pop(number).result()

    async def _over_http(self, user: str, request: Request) -> bool:
        failures = 0
        while True:
            try:
                async with self._http_requests:
                    return await self._write(user, request)
            except RollcallError as error:
                if not is_transient(error):
                    raise
                await asyncio.sleep(min(retry_delay(failures, error), RETRY_DELAY_MAX_S))
                failures += 1

    async def _write(self, user: str, request: Request) -> bool:
        """Returns False if the status is outdated."""
        try:
            # A status would create a deleted user again. A heartbeat for an unknown session reveals the deletion.
            await self._call("PUT", session_path(user, "deletion-check"), None)
        except RollcallError as error:
            if error.user_deleted:
                raise RollcallError("revoked", f"The status was not set, because {user} was deleted.") from None
            if error.code != "unknown_session":
                raise
        if self._newest.get(user) is not request:
            return False
        body = dict(request.frame)
        method = "PUT" if body.pop("type") == "status" else "DELETE"
        await self._call(method, f"{user_path(user)}/status", body or None)
        return True

    async def _call(self, method: str, path: str, body: Frame | None) -> None:
        url = self._transport.urls.current
        try:
            async with asyncio.timeout(ATTEMPT_MAX_S):
                await self._transport.call(method, path, body, once=True)
        except TimeoutError:
            self._transport.urls.fail_over(url)
            raise RollcallError("timeout", f"{url} did not respond in time.") from None
