"""The primitives that differ between `_async` and `_sync`: sleeping, locks and background workers."""

import asyncio
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Any

# Waits for some seconds, or until the worker must stop. Returns whether the whole time has passed.
SyncPause = Callable[[float], bool]
AsyncPause = Callable[[float], Awaitable[bool]]

SyncLock = threading.Lock
AsyncLock = asyncio.Lock

sync_sleep = time.sleep
async_sleep = asyncio.sleep

# The event loop holds only weak references to its tasks.
_tasks: set[asyncio.Task[None]] = set()


@contextmanager
def sync_background(worker: Callable[[SyncPause], None]) -> Iterator[None]:
    """Runs the worker in a thread during the block. At the end, it stops the worker and waits for it."""
    stop = threading.Event()
    thread = threading.Thread(target=worker, args=[lambda seconds: not stop.wait(seconds)], daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


@asynccontextmanager
async def async_background(worker: Callable[[AsyncPause], Coroutine[Any, Any, None]]) -> AsyncIterator[None]:
    """Runs the worker in a task during the block. The worker finishes even if the block's task is canceled."""
    stop = asyncio.Event()

    async def pause(seconds: float) -> bool:
        try:
            await asyncio.wait_for(stop.wait(), seconds)
        except TimeoutError:
            return True
        return False

    task = asyncio.create_task(worker(pause))
    _tasks.add(task)
    task.add_done_callback(_tasks.discard)
    try:
        yield
    finally:
        stop.set()
        await asyncio.shield(task)
