"""One stream's pending requests: which ones a later request supersedes, and which one is sent next. It does no I/O."""

import asyncio
import time
from collections.abc import Iterator
from dataclasses import dataclass, field

from .._errors import RollcallError
from .._retries import retry_delay
from ._frames import Frame

# Limits the memory that one user can take up, such as during an outage.
MAX_REQUESTS = 100

Call = asyncio.Future[Exception | None]


async def result_of(call: Call) -> None:
    if error := await asyncio.shield(call):
        raise error


@dataclass(slots=True, eq=False)
class Request:
    frame: Frame
    # The calls that get its result. A request without any restores the stream.
    calls: list[Call] = field(default_factory=list)
    failures: int = 0
    retry_at: float = 0
    # Its position among the calls on all of the user's streams.
    number: int = 0
    # Whether it has superseded values that were to restore the session.
    replaces_restore: bool = False

    @property
    def is_status(self) -> bool:
        return self.frame["type"] in ("status", "clear_status")

    @property
    def hides(self) -> bool:
        return self.is_status and self.frame.get("status") == "invisible"

    @property
    def is_rejoin(self) -> bool:
        """Whether it repeats a join that the server has acknowledged."""
        return self.frame["type"] == "join" and not self.calls

    @property
    def is_exempt(self) -> bool:
        """Superseding already limits the number of these."""
        return self.is_status or self.frame["type"] == "activity"

    @property
    def is_urgent(self) -> bool:
        """A full node accepts these, and the user's privacy can depend on them."""
        return self.is_status or self.frame["type"] in ("leave", "unwatch", "unfollow")

    @property
    def subject(self) -> str:
        """Requests with the same subject keep their order."""
        if "room" in self.frame:
            return f"room {self.frame['room']}"
        return f"group {self.frame['group']}" if "group" in self.frame else str(self.frame["type"])

    def settle(self, error: Exception | None) -> None:
        for call in self.calls:
            call.set_result(error)


class Requests:
    def __init__(self) -> None:
        # The request that is being sent. There is only one, because the server may reject it and accept the next.
        self.current: Request | None = None
        self._all: list[Request] = []

    @property
    def is_rejoining(self) -> bool:
        return any(each.is_rejoin for each in self._all)

    @property
    def ends_idle(self) -> bool:
        """Whether the newest pending activity is `idle`."""
        frames = (each.frame for each in reversed(self._all) if each.frame["type"] == "activity")
        return next((frame["state"] == "idle" for frame in frames if "state" in frame), False)

    @property
    def hiding(self) -> list[int]:
        """The numbers of its pending `invisible` calls."""
        return [each.number for each in self._all if each.hides]

    @property
    def _pending_calls(self) -> int:
        return sum(min(len(each.calls), 1) if each.is_exempt else len(each.calls) for each in self._all)

    def add(self, frame: Frame, number: int = 0) -> Call:
        request = Request(frame, number=number)
        is_exempt = request.is_exempt
        for earlier in list(self._all):
            is_exempt |= earlier is not self.current and self._supersede(earlier, request)
        if not is_exempt and self._pending_calls >= MAX_REQUESTS:
            raise RollcallError("limit_exceeded", "The stream has too many pending calls. Await the earlier ones.")
        self._all.append(request)
        request.calls = request.calls or [asyncio.Future()]
        return request.calls[0]

    def select(self) -> float | None:
        """Chooses `current`, and returns 0. Otherwise it returns the seconds until a request can be sent, if any."""
        now, unblocked = time.monotonic(), list(self._unblocked())
        if not (ready := [each for each in unblocked if each.retry_at <= now]):
            return min((each.retry_at - now for each in unblocked), default=None)
        # A rejection can take seconds, so retries must not use up the turns of the others.
        if any(each.failures for each in self._all):
            ready.sort(key=lambda each: (not each.is_urgent, each.failures))
        self.current = ready[0]
        return 0

    def finish(self) -> Request:
        """Removes the current request."""
        assert self.current
        request, self.current = self.current, None
        self._all.remove(request)
        return request

    def put_back(self, error: Exception | None = None) -> None:
        """Lets the current request wait again, with a backoff if it was rejected."""
        request, self.current = self.current, None
        if not request:
            return
        if error:
            request.retry_at = time.monotonic() + retry_delay(request.failures, error)
            request.failures += 1
        self._apply_later(request)

    def restore(self, frames: list[Frame]) -> None:
        """Starts over with the frames that restore a reopened stream."""
        self._all = [each for each in self._all if each.calls]
        for request in self._all:
            request.retry_at = 0
        self.prepend(frames)

    def prepend(self, frames: list[Frame]) -> None:
        """Puts restoring frames before all calls but `invisible`."""
        pending, restoring = self._all, list(map(Request, frames))
        self._all = sorted(restoring + pending, key=lambda each: not each.hides)
        for request in restoring if pending else ():
            self._apply_later(request)

    def take_statuses(self) -> list[Request]:
        """Removes all changes of the manual status, and returns them with the newest first."""
        statuses = [each for each in reversed(self._all) if each.is_status]
        self._all = [each for each in self._all if not each.is_status]
        if self.current in statuses:
            self.current = None
        return statuses

    def take_all(self) -> list[Request]:
        requests, self._all, self.current = self._all, [], None
        return requests

    def _unblocked(self) -> Iterator[Request]:
        subjects: set[str] = set()
        follows_urgent = False
        for request in self._all:
            if request.is_urgent or not (follows_urgent or request.subject in subjects):
                yield request
            if request.hides:
                return
            follows_urgent |= request.is_urgent
            subjects.add(request.subject)

    def _apply_later(self, request: Request) -> None:
        for later in self._all[self._all.index(request) + 1 :]:
            if self._supersede(request, later) and request not in self._all:
                return

    def _supersede(self, earlier: Request, later: Request) -> bool:
        """Removes from `earlier` what `later` makes obsolete. Returns whether that is anything."""
        # The requests after it rely on it, and the later status may be invalid.
        if earlier.hides and earlier is next(each for each in self._all if each.hides):
            return False
        if (rest := _remainder(earlier, later)) == earlier.frame:
            return False
        if later.frame["type"] == "activity":
            later.replaces_restore |= earlier.replaces_restore or not earlier.calls
        if rest:
            earlier.frame = rest
        else:
            self._all.remove(earlier)
            later.calls += earlier.calls
            # Frequent calls must not defeat the backoff.
            if not later.is_urgent and earlier.retry_at > later.retry_at:
                later.failures, later.retry_at = earlier.failures, earlier.retry_at
        return True


def _remainder(earlier: Request, later: Request) -> Frame | None:
    """What is left to send of a request, given a later one."""
    old, new = earlier.frame, later.frame
    match old["type"], new["type"]:
        case "activity", "activity":
            fields = {"state", "status", "meta"}
            replaced = (fields & new.keys()) | ({"text"} if "status" in new else set())
            rest = {name: value for name, value in old.items() if name not in replaced}
            return rest if fields & rest.keys() else None
        case "watch", "unwatch":
            unwatched = set(map(str, new["users"]))
            users = [user for user in old["users"] if str(user) not in unwatched]
            return old | {"users": users} if users else None
        case (_, "leave" | "unfollow") | ("state", "state"):
            return None if earlier.subject == later.subject else old
    return None if earlier.is_status and later.is_status else old
