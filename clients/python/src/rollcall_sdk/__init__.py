"""The server SDK for Rollcall: `Rollcall` for synchronous code, and `AsyncRollcall` for asyncio."""

from ._async.client import AsyncRollcall
from ._errors import RollcallError
from ._feed import FeedEvent
from ._ids import escape_group
from ._sync.client import Rollcall
from ._tokens import Algorithm
from ._types import Room, SyncResult
from ._webhooks import RoomChange, WebhookEvent, verify_webhook
from .schemas import Contact, GroupSize, Member, OpenedSession, Presence, RoomTotal, Session, Status, UserGroup

__all__ = [
    "Algorithm",
    "AsyncRollcall",
    "Contact",
    "FeedEvent",
    "GroupSize",
    "Member",
    "OpenedSession",
    "Presence",
    "Rollcall",
    "RollcallError",
    "Room",
    "RoomChange",
    "RoomTotal",
    "Session",
    "Status",
    "SyncResult",
    "UserGroup",
    "WebhookEvent",
    "escape_group",
    "verify_webhook",
]
