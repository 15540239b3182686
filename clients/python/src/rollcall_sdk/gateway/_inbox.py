"""One stream's unread events. Changes are merged, so that a slow app gets fewer, newer events."""

from dataclasses import dataclass

from ._frames import Frame


class Sum:
    """The sum of consecutive changes. Streams share the events, so it never modifies one."""

    def __init__(self, first: Frame) -> None:
        # The presences, or the members who have joined.
        self._present: dict[str, Frame] = {}
        self._changed: dict[str, Frame] = {}
        self._gone: dict[str, None] = {}
        self.add(first)

    def add(self, change: Frame) -> bool:
        """Returns False for a member who has left and returns, which one event cannot express."""
        if change["type"] == "room":
            if any(each["member"] in self._gone for each in change["joined"]):
                return False
            self._add_to_room(change)
        for user in change.get("gone", ()):
            self._present.pop(user, None)
            self._gone[user] = None
        for presence in change.get("presences", ()):
            self._present[presence["user"]] = presence
            self._gone.pop(presence["user"], None)
        self._last = change
        return True

    def to_event(self) -> Frame:
        present, gone = list(self._present.values()), list(self._gone)
        match self._last["type"]:
            case "presence":
                return self._last | {"presences": present}
            case "group":
                return self._last | {"presences": present, "gone": gone}
            case "room":
                return self._last | {"joined": present, "changed": list(self._changed.values()), "left": gone}
        return self._last

    def _add_to_room(self, change: Frame) -> None:
        for member in change["left"]:
            self._changed.pop(member, None)
            if not self._present.pop(member, None):
                self._gone[member] = None
        self._present |= {each["member"]: each for each in change["joined"]}
        for each in change["changed"]:
            if joined := self._present.get(each["member"]):
                self._present[each["member"]] = joined | {"state": each["state"]}
            else:
                self._changed[each["member"]] = each


@dataclass(slots=True)
class Entry:
    event: Frame
    sum: Sum | None = None


class Inbox:
    def __init__(self) -> None:
        self._entries: list[Entry] = []
        # The entry that takes further changes of each subject.
        self._merging: dict[str, Entry] = {}

    def __len__(self) -> int:
        return len(self._entries)

    def add(self, event: Frame) -> None:
        subject = _subject(event)
        if entry := self._merging.get(subject):
            entry.sum = entry.sum or Sum(entry.event)
            if entry.sum.add(event):
                return
        if event["type"] == "reset":
            # It makes unread events obsolete, except those that nothing will repeat.
            self._entries = [each for each in self._entries if each.event["type"] in ("removed", "unfollowed")]
        self._entries.append(Entry(event))
        if subject:
            self._merging[subject] = self._entries[-1]
        else:
            # A later change must not move before a snapshot.
            self._merging.clear()

    def pop(self) -> Frame:
        entry = self._entries.pop(0)
        if self._merging.get(subject := _subject(entry.event)) is entry:
            del self._merging[subject]
        return entry.sum.to_event() if entry.sum else entry.event


def _subject(event: Frame) -> str:
    """Empty for an event that cannot be merged."""
    kind: str = event["type"]
    if kind in ("room", "group"):
        return f"{kind} {event[kind]}"
    return kind if kind in ("presence", "setting", "dnd") else ""
