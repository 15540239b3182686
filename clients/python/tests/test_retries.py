"""Tests retries, failover and held sessions."""

import asyncio
from collections.abc import Callable

import httpx
import pytest
from support import DEADLINE_S, Connect, Received, Reply, Script, Server, problem, someone, until

from rollcall_sdk import AsyncRollcall, Rollcall, RollcallError

OPENED = Reply(201, '{"session":"s","heartbeat_ms":1,"ttl_ms":90000}')


@pytest.fixture
def delays(monkeypatch: pytest.MonkeyPatch) -> list[float]:
    """Records the delays between retries instead of waiting."""
    recorded: list[float] = []

    async def record(seconds: float) -> None:
        recorded.append(seconds)

    monkeypatch.setattr("rollcall_sdk._sync.transport.sync_sleep", recorded.append)
    monkeypatch.setattr("rollcall_sdk._async.transport.async_sleep", record)
    return recorded


def failure(call: Callable[[], object]) -> RollcallError:
    with pytest.raises(RollcallError) as raised:
        call()
    return raised.value


def test_a_write_whose_response_is_lost_takes_effect_once(connect: Connect, script: Script, server: Server) -> None:
    def forward_and_drop(request: Received) -> None:
        url = server.url + request.path
        httpx.post(url, headers=request.headers, content=request.body, timeout=DEADLINE_S).raise_for_status()

    user, proxy = someone("alice"), script(forward_and_drop)
    rollcall = connect([proxy.url, server.url])
    opened = rollcall.sessions.open(user)
    assert [each["session"] for each in rollcall.sessions.list(user)] == [opened["session"]]
    assert len(proxy.requests) == 1, "the client stays with the URL that works"


def test_only_writes_of_a_user_have_a_key(connect: Connect, script: Script) -> None:
    node = script(problem(503, "unavailable"), Reply())
    rollcall = connect(node.url)
    rollcall.status.clear("alice")
    rollcall.status.clear("alice")
    rollcall.status.get("alice")
    rollcall.rooms.remove_user("call", "alice")
    first, retry, second, *others = node.header("idempotency-key")
    assert first == retry != second
    assert others == [None, None]


def test_transient_failures_are_retried(connect: Connect, script: Script, delays: list[float]) -> None:
    busy = problem(429, "rate_limited", retry_after="7")
    node = script(None, Reply(502, "<html>"), busy, problem(503, "unavailable", retry_after="2"), Reply())
    connect(node.url).presences.get("alice")
    assert delays[2:] == [7, 2]
    assert 0 < delays[0] <= delays[1] < 1


def test_retries_are_limited(connect: Connect, script: Script, delays: list[float]) -> None:
    node = script(problem(503, "unavailable"))
    error = failure(lambda: connect(node.url, retries=2).presences.get("alice"))
    assert (error.code, error.request_id, len(delays)) == ("unavailable", node.header("x-request-id")[2], 2)


@pytest.mark.parametrize(
    ("reply", "code"),
    [
        (problem(422, "limit_exceeded"), "limit_exceeded"),
        (problem(500, "internal"), "internal"),
        (problem(429, "rate_limited", retry_after="3600"), "rate_limited"),
        (Reply(200, "<html>"), "unexpected_response"),
        (Reply(307, "", {"location": "/elsewhere"}), "unexpected_response"),
    ],
)
def test_other_failures_are_not_retried(connect: Connect, script: Script, reply: Reply, code: str) -> None:
    node = script(reply)
    assert failure(lambda: connect(node.url).presences.get("alice")).code == code
    assert len(node.requests) == 1


def test_a_response_that_does_not_end_times_out(connect: Connect, script: Script) -> None:
    rollcall = connect(script(Reply(body="{", hangs=True)).url, timeout=0.05, retries=1)
    assert failure(lambda: rollcall.presences.get("alice")).code == "timeout"


def test_a_held_session_is_extended_reopened_and_ended(rollcall: Rollcall) -> None:
    user = someone("alice")

    def call() -> None:
        with rollcall.sessions.hold(user, device="call", status="dnd", text="in a call"):
            [session] = rollcall.sessions.list(user)
            until(lambda: rollcall.sessions.list(user)[0]["last_heartbeat"] > session["opened"])
            rollcall.sessions.end(user, session["session"])
            until(lambda: rollcall.presences.get(user)["text"] == "in a call")
            raise LookupError

    with pytest.raises(LookupError):
        call()
    assert rollcall.sessions.list(user) == []


def test_a_held_session_is_reopened_with_its_latest_valid_values_and_can_end_early(rollcall: Rollcall) -> None:
    user, sessions = someone("alice"), rollcall.sessions
    with sessions.hold(user, status="dnd", text="in a call", meta={"game": "go"}) as held:
        held.update(status="dnd", meta={"game": "chess"})
        with pytest.raises(RollcallError, match="invalid_request"):
            held.update(meta={"game": "x" * 2000})
        sessions.end(user, sessions.list(user)[0]["session"])
        held.update(activity="idle")
        [new] = sessions.list(user)
        assert (new["activity"], new["status"], new["text"], new["meta"]) == ("idle", "dnd", None, {"game": "chess"})
        held.end()
        held.update(activity="active")
        assert sessions.list(user) == []


def test_a_held_session_does_not_recreate_a_deleted_user(rollcall: Rollcall, caplog: pytest.LogCaptureFixture) -> None:
    user = someone("alice")
    with rollcall.sessions.hold(user) as held:
        rollcall.users.delete(user)
        until(lambda: "its user was deleted" in caplog.text or rollcall.sessions.list(user))
        held.update(activity="idle")
        assert held.user_deleted is True
        assert rollcall.sessions.list(user) == []
    assert rollcall.presences.get(user)["last_seen"] is None


def test_failed_heartbeats_do_not_reach_the_block(
    connect: Connect, script: Script, caplog: pytest.LogCaptureFixture
) -> None:
    node = script(OPENED, problem(503, "unavailable"))
    with connect(node.url, retries=0).sessions.hold("alice"):
        until(lambda: len(node.requests) > 2)
    assert [request.method for request in (*node.requests[:3], node.requests[-1])] == ["POST", "PUT", "PUT", "DELETE"]
    assert node.header("idempotency-key")[1] is None
    assert "cannot extend" in caplog.text
    assert "cannot end" in caplog.text


def test_a_canceled_task_ends_its_session(server: Server) -> None:
    async def main(user: str) -> None:
        async with AsyncRollcall(server.url, key=server.key, issuer="tests", audience="rollcall") as rollcall:
            with pytest.raises(TimeoutError):  # noqa: PT012
                async with asyncio.timeout(None) as timeout, rollcall.sessions.hold(user):
                    timeout.reschedule(0)
                    await asyncio.sleep(DEADLINE_S)
            assert await rollcall.sessions.list(user) == []

    asyncio.run(main(someone("alice")))
