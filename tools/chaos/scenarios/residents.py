"""Users who stay connected for a whole scenario. They watch each other, and resume as the protocol says."""

import asyncio
import json
import random
from collections import Counter
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import Any

from local_cluster import Cluster, until
from websockets.asyncio.client import connect
from websockets.exceptions import WebSocketException

WATCHES = 10
CONNECTS_IN_FLIGHT = 100
HANDSHAKE_TIMEOUT_S = 70
BACKOFF_S = 5


def open_socket(address: str, token: str, resume: str = "") -> connect:
    url = f"ws://{address}/v1/connect?watch=none" + (resume and f"&resume={resume}")
    headers = {"Authorization": f"Bearer {token}"}
    return connect(url, additional_headers=headers, open_timeout=HANDSHAKE_TIMEOUT_S, ping_interval=None, proxy=None)


class Residents:
    def __init__(self, cluster: Cluster, addresses: list[str], count: int) -> None:
        self.users = [f"resident-{n}" for n in range(count)]
        # The node of each user who is connected.
        self.nodes: dict[str, str] = {}
        self.disconnects: Counter[str] = Counter()
        self.shown_offline: set[str] = set()
        self.lost_sessions = 0
        self.on_change: Callable[[Any], None] = lambda presence: None
        self._cluster, self._addresses = cluster, addresses
        self._resume_tokens: dict[str, str] = {}

    @asynccontextmanager
    async def connected(self) -> AsyncIterator[None]:
        async with asyncio.TaskGroup() as group:
            tasks: list[asyncio.Task[None]] = []
            for number in range(len(self.users)):
                await until("more users are connected", lambda: len(tasks) - len(self.nodes) < CONNECTS_IN_FLIGHT)
                tasks.append(group.create_task(self._stay(number)))
            await self.wait_connected()
            yield
            for task in tasks:
                task.cancel()

    async def wait_connected(self) -> None:
        await until("all users are connected", lambda: len(self.nodes) == len(self.users))

    async def _stay(self, number: int) -> None:
        user = self.users[number]
        while True:
            delay_s = await self._connect(number)
            if self.nodes.pop(user, None):
                self.disconnects[user] += 1
            await asyncio.sleep(delay_s)

    async def _connect(self, number: int) -> float:
        """Serves one connection until it closes, and returns the delay before the next."""
        user, address = self.users[number], self._addresses[number % len(self._addresses)]
        watched = {self.users[(number + n + 1) % len(self.users)] for n in range(WATCHES)}
        resume, delay_s = self._resume_tokens.get(user, ""), random.uniform(0, BACKOFF_S)
        with suppress(OSError, WebSocketException):
            async with open_socket(address, self._cluster.token(user), resume) as socket:
                welcome = json.loads(await socket.recv())
                self.lost_sessions += bool(resume) and not welcome["resumed"]
                self._resume_tokens[user] = welcome["resume"]
                watch = json.dumps({"type": "watch", "users": list(watched)})
                await socket.send(watch)
                async for text in socket:
                    frame = json.loads(text)
                    self._observe(frame)
                    if frame["type"] == "snapshot":
                        self.nodes[user] = welcome["node"]
                    elif frame["type"] == "goodbye":
                        delay_s = frame["after_ms"] / 1_000
                    elif frame["type"] == "error":
                        await asyncio.sleep(delay_s)
                        await socket.send(watch)
        return delay_s

    def _observe(self, frame: Any) -> None:
        for presence in frame.get("presences", []):
            # Version 0 is a user who has not connected yet.
            if presence["status"] == "offline" and presence["version"] > 0:
                self.shown_offline.add(presence["user"])
            if frame["type"] == "presence":
                self.on_change(presence)
