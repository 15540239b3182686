"""Clients that write through the Service."""

import random
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import httpx

from checks.machines import Machines

WRITERS = 4
PAUSE_S = 0.05


class Load:
    def __init__(self, machines: Machines) -> None:
        self.machines = machines
        # Signed once, so that requests fail if the keys ever change.
        token = machines.pods["rollcall-0"].exec("rollcall", "token", "load", "--scope=service").strip()
        headers = {"Authorization": f"Bearer {token}", "Connection": "close"}
        self.client = httpx.Client(headers=headers, trust_env=False, timeout=30)
        self.acknowledged: list[str] = []

    def url(self, user: str) -> str:
        ready = self.machines.endpoints.get("rollcall", [])
        assert len(ready) >= 2, f"the Service has only the endpoints {ready}"
        return f"http://{random.choice(ready)}:7700/v1/users/{user}/status"

    def write(self, done: threading.Event, allow_503: bool) -> None:
        """Each write has its own user, so that no later one can hide its loss. Nothing is retried."""
        while not done.wait(PAUSE_S):
            user = random.randbytes(8).hex()
            response = self.client.put(self.url(user), json={"status": "dnd", "text": user})
            if allow_503 and response.status_code == 503:
                continue
            assert response.is_success, f"{response.url} at {response.headers.get('Date')}: {response.text}"
            self.acknowledged.append(user)

    @contextmanager
    def running(self, allow_503: bool = False) -> Iterator[None]:
        done = threading.Event()
        with ThreadPoolExecutor(WRITERS) as pool:
            writers = [pool.submit(self.write, done, allow_503) for _ in range(WRITERS)]
            try:
                yield
            finally:
                done.set()
            for writer in writers:
                writer.result()

    def verify(self) -> None:
        assert self.acknowledged, "nothing was written"
        for user in self.acknowledged:
            response = self.client.get(self.url(user))
            assert (response.json().get("setting") or {}).get("text") == user, (
                f"the write of {user} is lost: {response.text}"
            )
