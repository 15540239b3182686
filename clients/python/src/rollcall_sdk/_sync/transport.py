# Generated from _async/transport.py by `just sdk`. Do not edit.
"""Sends HTTP requests: timeouts, retries, failover between URLs, and pagination."""

import math
import time
from collections.abc import Callable, Iterator, Sequence
from http import HTTPStatus
from typing import Any
from uuid import uuid4

import httpx

from .._concurrency import sync_sleep
from .._errors import RollcallError, is_transient, network_errors, parse_object, response_error
from .._pools import SyncPool
from .._retries import RETRY_WINDOW_S, Urls, retry_delay

# The server's largest page.
PAGE_SIZE = 1000


def _checked_timeout(seconds: float) -> float:
    if not 0 < seconds < math.inf:
        raise ValueError("timeout must be a positive number of seconds")
    return seconds


class SyncTransport:
    def __init__(
        self,
        url: str | Sequence[str],
        token: Callable[[], str],
        timeout: float,
        retries: int,
        http_client: httpx.Client | None,
    ) -> None:
        if retries < 0:
            raise ValueError("retries must be 0 or a positive integer")
        self.urls = Urls(url)
        self.timeout = _checked_timeout(timeout)
        self.token = token
        self.retries = retries
        self.pool = SyncPool(http_client)

    def build(
        self,
        method: str,
        url: str,
        *,
        query: dict[str, Any] | None,
        headers: dict[str, str],
        body: dict[str, Any] | None = None,
        timeout: float | None = None,
        read_timeout: float | None = None,
    ) -> httpx.Request:
        timeout = self.timeout if timeout is None else _checked_timeout(timeout)
        return self.pool.http.build_request(
            method,
            url,
            params={name: value for name, value in (query or {}).items() if value is not None},
            headers={"authorization": f"Bearer {self.token()}", "x-request-id": str(uuid4()), **headers},
            json=body,
            timeout=httpx.Timeout(timeout, read=read_timeout or timeout),
        )

    def call(
        self,
        method: str,
        path: str,
        body: dict[str, Any] | None = None,
        *,
        query: dict[str, Any] | None = None,
        once: bool = False,
        timeout: float | None = None,
    ) -> Any:
        """Sends a request, and retries it after a transient failure.

        Writes under `/users/` carry an idempotency key. No other route accepts one, so all other requests must be
        idempotent themselves. `once` sends one attempt without a key, for a caller that has its own retry loop.
        """
        has_key = method != "GET" and path.startswith("/users/") and not once
        headers = {"idempotency-key": str(uuid4())} if has_key else {}
        deadline = time.monotonic() + RETRY_WINDOW_S
        failures = 0
        while True:
            url = self.urls.current
            try:
                request = self.build(
                    method, f"{url}/v1{path}", query=query, headers=headers, body=body, timeout=timeout
                )
                return self._send(request)
            except RollcallError as error:
                if not is_transient(error):
                    raise
                self.urls.fail_over(url)
                delay = retry_delay(failures, error)
                if once or failures >= self.retries or time.monotonic() + delay > deadline:
                    raise
            failures += 1
            sync_sleep(delay)

    def pages(self, path: str, **query: Any) -> Iterator[Any]:
        """Fetches the pages of a list as they are needed. A page can be empty before the end."""
        cursor = None
        while True:
            page = self.call("GET", path, query={**query, "limit": PAGE_SIZE, "cursor": cursor})
            yield page
            if (cursor := page["next"]) is None:
                return

    def items(self, path: str, field: str, **query: Any) -> Iterator[Any]:
        """The entries of the list `field` in all pages."""
        for page in self.pages(path, **query):
            for item in page[field]:
                yield item

    def _send(self, request: httpx.Request) -> Any:
        with network_errors(request):
            response = self.pool.send(request)
        if response.status_code == HTTPStatus.NO_CONTENT:
            return None
        body = parse_object(response.content) if response.is_success else None
        if body is None:
            raise response_error(response)
        return body
