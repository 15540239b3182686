"""Checks the generated Python client and the backend with a real server: check.py URL SERVICE_TOKEN."""

import json
import sys
import time
from collections.abc import Callable
from typing import Any

import httpx
import rollcall_client.models
from backend import befriend, in_a_call, presences, result
from rollcall_client import AuthenticatedClient
from rollcall_client.api.sessions import list_sessions
from rollcall_client.api.settings import list_contacts
from rollcall_client.models import PresenceStatus, Session
from websockets.sync.client import connect

DEADLINE_S = 30


def until(holds: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + DEADLINE_S
    while not holds():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.02)


def check_names(schemas: dict[str, Any]) -> None:
    invented = set(rollcall_client.models.__all__) - set(schemas)
    assert not invented, f"names that are not in the document: {invented}"


def check_backend(client: AuthenticatedClient) -> None:
    friends = [f"friend-{number}" for number in range(200)]
    befriend(client, "alice", friends)
    assert len(result(list_contacts.sync("alice", client=client, limit=1000)).contacts) == 200

    before, *others = presences(client, friends)
    assert [before.user, *(other.user for other in others)] == friends
    assert before.status == PresenceStatus.OFFLINE

    def call() -> Session:
        [session] = result(list_sessions.sync(friends[0], client=client)).sessions
        return session

    with in_a_call(client, friends[0]):
        [during] = presences(client, friends[:1])
        assert (during.status, during.text, during.devices) == (PresenceStatus.DND, "in a call", ["call"])
        until(lambda: call().last_heartbeat > call().opened, "a heartbeat")
    [after] = presences(client, friends[:1])
    assert after.status == PresenceStatus.OFFLINE and after.version > during.version


def check_frames(url: str, token: str, schemas: dict[str, Any]) -> None:
    """Checks that real frames match their OpenAPI schemas and have no extra fields."""
    types = {
        kind: getattr(rollcall_client.models, reference.rsplit("/", 1)[1])
        for kind, reference in schemas["ServerFrame"]["discriminator"]["mapping"].items()
    }
    requests = [
        {"type": "watch", "users": ["friend-0"]},
        {"type": "watch", "users": {"friend-1": 7}},
        {"type": "activity", "state": "idle"},
        {"type": "activity", "status": "dnd", "text": "in a call"},
        {"type": "status", "status": "away", "text": None, "meta": {"game": "chess"}, "expires_in_s": 60},
        {"type": "clear_status"},
        {"type": "unwatch", "users": ["friend-0"]},
        {"type": "ping"},
        {"type": "token", "token": "wrong"},
    ]
    seen = set()
    headers = {"Authorization": f"Bearer {token}"}
    with connect(f"{url.replace('http', 'ws', 1)}/v1/connect?setting=true", additional_headers=headers) as socket:
        for number, frame in enumerate(requests):
            reference = schemas["ClientFrame"]["discriminator"]["mapping"][frame["type"]]
            sent = getattr(rollcall_client.models, reference.rsplit("/", 1)[1]).from_dict(frame | {"id": number})
            socket.send(json.dumps(sent.to_dict()))
        responses = 0
        while responses < len(requests):
            frame = json.loads(socket.recv(timeout=DEADLINE_S))
            parsed = types[frame["type"]].from_dict(frame)
            assert parsed.to_dict() == frame and not parsed.additional_properties, frame
            responses += frame.get("id") is not None
            seen.add(frame["type"])
    assert {"welcome", "snapshot", "setting", "ok", "pong", "error"} <= seen, seen


def main(url: str, token: str) -> None:
    schemas = httpx.get(f"{url}/openapi.json").json()["components"]["schemas"]
    client = AuthenticatedClient(base_url=url, token=token)
    check_names(schemas)
    check_backend(client)
    check_frames(url, token, schemas)


if __name__ == "__main__":
    main(*sys.argv[1:])
