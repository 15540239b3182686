"""Tests one client that is shared across forks, event loops and canceled calls."""

import asyncio
import multiprocessing
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import httpx
import pytest
from support import DEADLINE_S, KEY, until

from rollcall_sdk import AsyncRollcall, Rollcall, _pools

with_either_client = pytest.mark.parametrize("provided", [False, True], ids=["own", "provided"])


class Node(ThreadingHTTPServer):
    """Keeps connections alive, and responds with a presence whose version identifies the connection."""

    request_queue_size = 256

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.connections: set[object] = set()
        self.paths: list[str] = []
        self.running = threading.Event()
        self.running.set()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Node

    def handle(self) -> None:
        self.server.connections.add(self)
        try:
            super().handle()
        finally:
            self.server.connections.remove(self)

    def do_GET(self) -> None:
        self.server.paths.append(self.path)
        self.server.running.wait(DEADLINE_S)
        body = b'{"version":%d}' % self.client_address[1]
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


@pytest.fixture
def node() -> Iterator[Node]:
    with Node() as running:
        threading.Thread(target=running.serve_forever, args=[0.01], daemon=True).start()
        yield running
        running.running.set()
        running.shutdown()


def in_child(call: Callable[[], object]) -> Any:
    """Returns the result or the exception of a call in a forked process."""
    results, sender = multiprocessing.Pipe()

    def run() -> None:
        try:
            sender.send(call())
        except Exception as error:
            sender.send(error)

    child = multiprocessing.get_context("fork").Process(target=run)
    child.start()
    try:
        assert results.poll(DEADLINE_S)
        return results.recv()
    finally:
        child.kill()
        child.join()


def async_client(node: Node, provided: bool) -> AsyncRollcall:
    return AsyncRollcall(node.url, key=KEY, retries=0, http_client=httpx.AsyncClient() if provided else None)


@with_either_client
def test_a_forked_process_has_its_own_connection(node: Node, provided: bool) -> None:
    with httpx.Client() as http, Rollcall(node.url, key=KEY, retries=0, http_client=http if provided else None) as sdk:
        parent = sdk.presences.get("alice")["version"]
        first, second = in_child(lambda: [sdk.presences.get("alice")["version"] for _ in range(2)])
        assert first == second != parent
        assert in_child(sdk.close) is None
        assert sdk.presences.get("alice")["version"] == parent


@with_either_client
def test_a_forked_process_does_not_use_the_connections_of_an_open_loop(node: Node, provided: bool) -> None:
    sdk = async_client(node, provided)
    with asyncio.Runner() as runner:
        parent = runner.run(sdk.presences.get("alice"))
        child = in_child(lambda: asyncio.run(sdk.presences.get("alice")))
        assert "after the fork" in str(child) if provided else child["version"] != parent["version"]
        assert runner.run(sdk.presences.get("alice")) == parent


@with_either_client
def test_each_job_can_have_its_own_loop(node: Node, provided: bool) -> None:
    sdk = async_client(node, provided)
    for _ in range(3):
        asyncio.run(sdk.presences.get("alice"))
    until(lambda: not node.connections)
    assert in_child(lambda: asyncio.run(sdk.presences.get("alice")))["version"]


def test_loops_can_run_in_parallel_and_end_without_a_shutdown(node: Node) -> None:
    sdk = async_client(node, provided=False)

    def job(user: str) -> object:
        with closing(asyncio.new_event_loop()) as loop:
            return loop.run_until_complete(sdk.presences.get(user))

    with ThreadPoolExecutor(3) as threads:
        assert all(threads.map(job, "abcdefghi"))


@with_either_client
def test_canceled_calls_do_not_use_up_the_connections(node: Node, provided: bool) -> None:
    async def main() -> None:
        async with async_client(node, provided) as sdk:
            node.running.clear()
            active = [asyncio.create_task(sdk.presences.get("active")) for _ in range(_pools.REQUESTS_MAX)]
            queued = [asyncio.create_task(sdk.presences.get("queued")) for _ in active]
            await asyncio.to_thread(until, lambda: len(node.paths) == len(active))
            # httpcore loses a connection if it assigns it to a queued request that is being canceled.
            for call, successor in zip(active, queued, strict=True):
                call.cancel()
                while not call.done():  # noqa: ASYNC110
                    await asyncio.sleep(0)
                successor.cancel()
            await asyncio.wait(queued)
            node.running.set()
            await sdk.presences.get("alice")

    asyncio.run(main())
    assert not any("queued" in path for path in node.paths)


def test_a_closed_client_stays_closed(node: Node) -> None:
    sdk = async_client(node, provided=False)
    asyncio.run(sdk.aclose())
    with pytest.raises(RuntimeError, match="closed"):
        asyncio.run(sdk.presences.get("alice"))
