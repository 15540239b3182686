# Generated from _async/resources.py by `just sdk`. Do not edit.
"""The calls for presences, manual statuses, profiles, contacts, blocks, rooms and users."""

from collections.abc import Generator, Iterable, Iterator
from typing import Any, Literal, cast

from .._bodies import status_body
from .._feed import FeedEvent, Position
from .._ids import QUERY_MAX_IDS, chunks, room_path, split_changes, to_list, user_path
from .._types import Room
from ..schemas import (
    Contact,
    ManualStatus,
    MemberPage,
    Presence,
    Presences,
    Profile,
    Profiles,
    RoomTotal,
    RoomTotals,
    Status,
    Total,
    UserProfile,
)
from .feed import follow
from .transport import SyncTransport


class SyncPresences:
    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def get(self, user: str) -> Presence:
        """One user's presence. An unknown user is offline."""
        return cast(Presence, self._transport.call("GET", f"{user_path(user)}/presence"))

    def query(self, users: Iterable[str]) -> list[Presence]:
        """The presences of any number of users, in the same order."""
        presences = []
        for part in chunks(to_list(users, "users"), QUERY_MAX_IDS):
            response: Presences = self._transport.call("POST", "/presence/query", {"users": part})
            presences += response["presences"]
        return presences

    def list(self, *, status: Iterable[Literal["online", "away", "dnd"]] | None = None) -> Iterator[Presence]:
        """All users with one of these statuses, in no particular order. Default: all users who are not offline."""
        joined = None if status is None else ",".join(to_list(status, "status"))
        return self._transport.items("/users", "presences", status=joined)

    def follow(self, *, after: str | None = None, from_start: bool = True) -> Generator[FeedEvent, None]:
        """Follows the change feed. It reconnects and resumes until it is closed or the server rejects the token.

        Args:
            after: The `id` of the last event that was processed. It is valid on every node for one day.
            from_start: Without `after`: whether to begin with a reset and all users who are not offline.
        """
        return follow(self._transport, Position(after or None, from_start))


class SyncManualStatuses:
    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def get(self, user: str) -> Status:
        """The user's manual status (`setting`) and the resulting presence."""
        return cast(Status, self._transport.call("GET", f"{user_path(user)}/status"))

    def set(
        self,
        user: str,
        status: ManualStatus,
        *,
        text: str | None = None,
        meta: dict[str, Any] | None = None,
        expires_in: float | None = None,
    ) -> Status:
        """Replaces the manual status, for `expires_in` seconds or indefinitely. It does not bring the user online."""
        body = status_body(status, text, meta, expires_in)
        return cast(Status, self._transport.call("PUT", f"{user_path(user)}/status", body))

    def clear(self, user: str) -> Status:
        """Returns to the automatic status."""
        return cast(Status, self._transport.call("DELETE", f"{user_path(user)}/status"))


class SyncProfiles:
    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def get(self, user: str) -> Profile:
        """One user's profile. That of an unknown user is empty."""
        return cast(Profile, self._transport.call("GET", f"{user_path(user)}/profile"))

    def query(self, users: Iterable[str]) -> list[UserProfile]:
        """The profiles of any number of users, in the same order."""
        profiles = []
        for part in chunks(to_list(users, "users"), QUERY_MAX_IDS):
            response: Profiles = self._transport.call("POST", "/profiles/query", {"users": part})
            profiles += response["profiles"]
        return profiles

    def set(self, user: str, *, name: str | None = None, meta: dict[str, Any] | None = None) -> Profile:
        """Replaces the whole profile."""
        body = {"name": name, "meta": meta}
        return cast(Profile, self._transport.call("PUT", f"{user_path(user)}/profile", body))

    def delete(self, user: str) -> None:
        self._transport.call("DELETE", f"{user_path(user)}/profile")


class SyncUserList:
    """A user's contacts or blocks."""

    def __init__(self, transport: SyncTransport, name: Literal["contacts", "blocks"]) -> None:
        self._transport = transport
        self._name = name

    def list(self, user: str) -> Iterator[Contact]:
        """All entries, sorted by user ID."""
        return self._transport.items(f"{user_path(user)}/{self._name}", self._name)

    def update(self, user: str, *, add: Iterable[str] = (), remove: Iterable[str] = ()) -> int:
        """Adds and removes any number of users, and returns the new size. Up to 1,000 IDs are applied atomically."""
        for body in split_changes(add, remove):
            response: Total = self._transport.call("POST", f"{user_path(user)}/{self._name}", body)
        return response["total"]


class SyncRooms:
    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def get(self, room: str, *, invisible: bool = False) -> Room:
        """A room with all its listed members. It is `stale` if any page was. `invisible` includes invisible users."""
        query = {"invisible": "true"} if invisible else {}
        pages: list[MemberPage] = [page for page in self._transport.pages(room_path(room), **query)]
        return {
            "room": room,
            "total": pages[-1]["total"],
            "members": [member for page in pages for member in page["members"]],
            "stale": any(page["stale"] for page in pages),
        }

    def query(self, rooms: Iterable[str]) -> list[RoomTotal]:
        """The sizes of any number of rooms, in the same order."""
        totals = []
        for part in chunks(to_list(rooms, "rooms"), QUERY_MAX_IDS):
            response: RoomTotals = self._transport.call("POST", "/rooms/query", {"rooms": part})
            totals += response["rooms"]
        return totals

    def list(self) -> Iterator[RoomTotal]:
        """The rooms that are not empty. To confirm that a room is empty, use `get` or `query` and check `stale`."""
        return self._transport.items("/rooms", "rooms")

    def remove_user(self, room: str, user: str) -> None:
        """Removes all of the user's connections from the room. The user can join again if their token allows it."""
        self._transport.call("DELETE", room_path(room) + user_path(user))


class SyncUsers:
    def __init__(self, transport: SyncTransport) -> None:
        self._transport = transport

    def delete(self, user: str) -> None:
        """Ends the user's sessions and deletes their data."""
        self._transport.call("DELETE", user_path(user))
