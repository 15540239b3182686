"""Result types that the SDK assembles from several responses."""

from typing import TypedDict

from .schemas import Member


class Room(TypedDict):
    """A room with all its listed members. Act on a user's absence only if `stale` is false."""

    room: str
    total: int
    members: list[Member]
    stale: bool


class SyncResult(TypedDict):
    """The users that `sync` added and removed."""

    added: list[str]
    removed: list[str]
