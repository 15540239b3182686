"""Example backend functions in Python. They use the client that openapi-python-client generates from `/openapi.json`."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http import HTTPStatus
from threading import Event, Thread
from typing import TypeVar

from httpx import HTTPError
from rollcall_client import AuthenticatedClient
from rollcall_client.api.presence import query_presences
from rollcall_client.api.sessions import end_session, heartbeat, open_session
from rollcall_client.api.settings import change_contacts
from rollcall_client.models import (
    Activity,
    ListChanges,
    OpenedSession,
    OpenSession,
    Presence,
    PresenceQuery,
    Problem,
    SessionStatus,
)

T = TypeVar("T")


def result(response: T | Problem | None) -> T:
    """Returns the response of a call, or raises an exception with the error detail."""
    if response is None or isinstance(response, Problem):
        raise RuntimeError(response.detail if response else "unexpected response from the server")
    return response


def befriend(client: AuthenticatedClient, user: str, friends: list[str]) -> None:
    """Lets the user and up to 1,000 friends see each other."""
    result(change_contacts.sync(user, client=client, body=ListChanges(add=friends)))
    for friend in friends:
        result(change_contacts.sync(friend, client=client, body=ListChanges(add=[user])))


def presences(client: AuthenticatedClient, users: list[str]) -> list[Presence]:
    """The presences of up to 500 users."""
    return result(query_presences.sync(client=client, body=PresenceQuery(users=users))).presences


@contextmanager
def in_a_call(client: AuthenticatedClient, user: str) -> Iterator[None]:
    """Shows the user as busy while the block runs. The user's manual status takes precedence."""
    call = OpenSession(device="call", activity=Activity.IDLE, status=SessionStatus.DND, text="in a call")
    session = result(open_session.sync(user, client=client, body=call))
    ended = Event()

    def keep_alive() -> None:
        nonlocal session
        while not ended.wait(session.heartbeat_ms / 1000):
            # The server may be restarting. The session lasts for a few heartbeats.
            with suppress(HTTPError):
                response = heartbeat.sync_detailed(user, session.session, client=client)
                if response.status_code == HTTPStatus.NOT_FOUND:
                    opened = open_session.sync(user, client=client, body=call)
                    session = opened if isinstance(opened, OpenedSession) else session

    beats = Thread(target=keep_alive, daemon=True)
    beats.start()
    try:
        yield
    finally:
        ended.set()
        beats.join()
        end_session.sync_detailed(user, session.session, client=client)
