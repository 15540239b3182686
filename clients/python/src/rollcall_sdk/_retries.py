"""Decides where a request goes and how long to wait before a retry. It does no I/O."""

import logging
import random
from collections.abc import Sequence
from urllib.parse import urlsplit

from ._errors import RollcallError

BACKOFF_FIRST_S = 0.2
BACKOFF_MAX_S = 10.0
# No retry starts later than this. The server remembers an idempotency key for ten minutes.
RETRY_WINDOW_S = 120

# Receives the errors that the change feed, held sessions and gateways recover from.
logger = logging.getLogger("rollcall_sdk")


def retry_delay(earlier: int, error: Exception | None = None) -> float:
    """The seconds to wait after a failure that follows `earlier` others: exponential backoff with jitter."""
    # The exponent is limited because a float overflows during a long outage.
    backoff = min(BACKOFF_FIRST_S * 2.0 ** min(earlier, 32), BACKOFF_MAX_S) * random.uniform(0.5, 1)
    return max(backoff, error.retry_after or 0) if isinstance(error, RollcallError) else backoff


class Urls:
    """The base URLs of the nodes. The current one is used until it fails."""

    def __init__(self, url: str | Sequence[str]) -> None:
        self.all = list(dict.fromkeys(_base_url(text) for text in ([url] if isinstance(url, str) else url)))
        if not self.all:
            raise ValueError("url must list at least one URL")
        self.current = self.all[0]

    def fail_over(self, failed: str) -> None:
        """Moves on from a URL that failed. Concurrent failures at the same URL move on only once."""
        if failed == self.current:
            self.current = self.all[(self.all.index(failed) + 1) % len(self.all)]


def _base_url(text: str) -> str:
    url = urlsplit(text)
    if url.scheme not in ("http", "https") or not url.hostname or "@" in url.netloc or url.query:
        raise ValueError("url must be an http:// or https:// URL without credentials or a query")
    return f"{url.scheme}://{url.netloc}{url.path.rstrip('/')}"
