"""Gateways for asyncio: one connection to Rollcall for all users of a connection server."""

from ._frames import GatewayWelcome, StreamEvent
from ._gateway import Gateway
from ._stream import Stream

__all__ = ["Gateway", "GatewayWelcome", "Stream", "StreamEvent"]
