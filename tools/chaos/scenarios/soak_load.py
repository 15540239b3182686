"""The soak's load: status writes, and guests, rooms and gateways whose IDs are never used again."""

import asyncio
import itertools
import json
import random
import secrets
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Any, NoReturn

from local_cluster import Cluster
from residents import Residents, open_socket
from websockets.asyncio.client import ClientConnection

from rollcall_sdk import AsyncRollcall
from rollcall_sdk.gateway import Gateway

INACTIVE_S = 40
# The longest time from one visit of the sweep to the next.
SWEEP_S = INACTIVE_S / 8 + 2
VISIT_S = 10
STREAMS_PER_GATEWAY = 20
# The state store's size is a sawtooth. Large statuses shorten its period, so that each third of the run has a peak.
META_BYTES = 2_000
# Limits the work that piles up if the cluster stalls.
ACTION_TIMEOUT_S = 300
FAILURES_PRINTED = 50

DELETED = "guests found deleted"
RETURNED = "guests who returned when due, and were kept"
DAYS = "days that the nodes' clocks are ahead"


async def request(socket: ClientConnection, kind: str, **fields: object) -> None:
    await socket.send(json.dumps({"type": kind, "id": 1, **fields}))
    while (frame := json.loads(await socket.recv())).get("id") != 1:
        pass
    if frame["type"] == "error":
        raise RuntimeError(f"{kind}: {frame}")


def current_room() -> str:
    return f"room-{int(time.monotonic())}"


class Load:
    def __init__(self, cluster: Cluster, residents: Residents) -> None:
        self.counts: Counter[str] = Counter()
        self.failures = 0
        self.latencies_ms: list[float] = []
        self._cluster, self._residents = cluster, residents
        self._writers = itertools.cycle(residents.users)
        token = cluster.token("backend", "service")
        self._backends = itertools.cycle([AsyncRollcall(f"http://{node.http}", token=token) for node in cluster.nodes])
        residents.on_change = self._record_delivery

    async def run(self, writes_per_s: float, guests_per_s: float) -> None:
        async with asyncio.TaskGroup() as group:
            for name, per_s, action in [
                ("status writes", writes_per_s, self._write_status),
                ("guests who came once", guests_per_s * 0.3, self._departing_guest),
                ("guests who came twice", guests_per_s * 0.2, self._returning_guest),
                ("gateways", guests_per_s * 0.5 / STREAMS_PER_GATEWAY, self._gateway),
            ]:
                group.create_task(self._repeat(group, name, per_s, action))

    async def _repeat(
        self, group: asyncio.TaskGroup, name: str, per_s: float, action: Callable[[], Awaitable[None]]
    ) -> NoReturn:
        """Keeps its rate however slowly the cluster responds."""
        due = time.monotonic()
        while True:
            group.create_task(self._attempt(name, action))
            due += 1 / per_s
            await asyncio.sleep(due - time.monotonic())

    async def _attempt(self, name: str, action: Callable[[], Awaitable[None]]) -> None:
        try:
            await asyncio.wait_for(action(), ACTION_TIMEOUT_S)
            self.counts[name] += 1
        except Exception as error:
            self.failures += 1
            if self.failures <= FAILURES_PRINTED:
                print(f"FAILED: {name}: {type(error).__name__}: {error}")

    async def _write_status(self) -> None:
        meta = {"padding": secrets.token_hex(META_BYTES // 2)}
        await next(self._backends).status.set(next(self._writers), "online", text=str(time.monotonic()), meta=meta)

    def _record_delivery(self, presence: Any) -> None:
        if presence["text"]:
            self.latencies_ms.append((time.monotonic() - float(presence["text"])) * 1_000)

    async def _register(self) -> str:
        guest, backend = f"guest-{secrets.token_hex(12)}", next(self._backends)
        await backend.profiles.set(guest, name="Guest")
        await backend.contacts.update(guest, add=[random.choice(self._residents.users)])
        return guest

    async def _exists(self, guest: str) -> bool:
        return (await next(self._backends).profiles.get(guest))["name"] is not None

    async def _connect(self, guest: str) -> ClientConnection:
        return await open_socket(random.choice(self._cluster.nodes).http, self._cluster.token(guest))

    async def _visit(self) -> str:
        guest = await self._register()
        async with await self._connect(guest) as socket:
            welcome = json.loads(await socket.recv())
            self.counts[DAYS] = round((welcome["now"] / 1_000 - time.time()) / 86_400)
            await request(socket, "join", room=current_room())
            await asyncio.sleep(VISIT_S)
            await request(socket, "ping")
        return guest

    async def _departing_guest(self) -> None:
        guest = await self._visit()
        await asyncio.sleep(2 * INACTIVE_S)
        if await self._exists(guest):
            raise RuntimeError(f"{guest} was not deleted")
        self.counts[DELETED] += 1

    async def _returning_guest(self) -> None:
        """Races the sweep. Either may win, but a guest who is connected must not be deleted."""
        guest = await self._visit()
        await asyncio.sleep(INACTIVE_S + random.uniform(0, SWEEP_S))
        async with await self._connect(guest) as socket:
            was_kept = await self._exists(guest)
            await asyncio.sleep(2 * SWEEP_S)
            if was_kept and not await self._exists(guest):
                raise RuntimeError(f"{guest} was deleted while connected")
            # A deletion would have closed the socket.
            await request(socket, "ping")
        self.counts[RETURNED] += was_kept

    async def _gateway(self) -> None:
        async with Gateway(next(self._backends), name=f"gateway-{secrets.token_hex(4)}") as gateway:
            for _ in range(STREAMS_PER_GATEWAY):
                await gateway.open(await self._register(), rooms=["room-*"]).join(current_room())
                await asyncio.sleep(VISIT_S / STREAMS_PER_GATEWAY)
            # Half of them leave their sessions to the grace period, as after a crash.
            await gateway.close(grace=random.random() < 0.5)
