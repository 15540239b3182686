"""Tests the parts of a gateway that need no server."""

from copy import deepcopy

from rollcall_sdk.gateway._frames import Frame
from rollcall_sdk.gateway._inbox import Inbox


def merged(*events: Frame) -> list[Frame]:
    inbox, before = Inbox(), deepcopy(events)
    for event in events:
        inbox.add(event)
    assert events == before
    return [inbox.pop() for _ in range(len(inbox))]


def test_unread_presences_merge_but_not_across_a_snapshot() -> None:
    def bob(version: int, kind: str = "presence") -> Frame:
        return {"type": kind, "presences": [{"user": "bob", "version": version}]}

    assert merged(bob(1), bob(0), bob(3, "snapshot"), bob(4)) == [bob(0), bob(3, "snapshot"), bob(4)]


def test_unread_roster_changes_merge_for_each_group() -> None:
    def change(group: str, user: str, gone: str) -> Frame:
        return {"type": "group", "group": group, "presences": [{"user": user}], "gone": [gone]}

    other, last = change("h", "c", "d"), change("g", "b", "a")
    assert merged(change("g", "a", "b"), other, last) == [last, other]


def test_unread_room_changes_add_up_until_a_member_returns() -> None:
    def room(**fields: object) -> Frame:
        return {"type": "room", "room": "r", "joined": [], "changed": [], "left": [], **fields}

    def at(x: int, members: str) -> list[Frame]:
        return [{"member": member, "state": {"x": x}} for member in members]

    events = room(joined=at(1, "ab")), room(changed=at(2, "acd")), room(left=["b", "c"], total=2)
    returned = room(joined=at(3, "c"))
    assert merged(*events, returned) == [room(joined=at(2, "a"), changed=at(2, "d"), left=["c"], total=2), returned]
