"""Installs the built wheel in an empty folder outside the repository, and runs the code of the backend guide."""

import asyncio
import json
import os
import re
import subprocess
import sys
import venv
from collections.abc import Iterator
from contextlib import ExitStack, closing
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import httpx
import pytest
from support import DEADLINE_S, KEY, SECRET, Process, Reply, Script, Server, run_server, signed, someone, until
from websockets.sync.client import ClientConnection
from websockets.sync.client import connect as open_socket

from rollcall_sdk import AsyncRollcall, Rollcall, RollcallError

PACKAGE = Path(__file__).resolve().parents[1]
GUIDE = (PACKAGE / "../../docs/guides/backend.md").read_text()
# The scripts, which are complete files. All other blocks are parts of the app.
BLOCKS: list[str] = re.findall(r"^```python\n(.*?)^```$", GUIDE, re.MULTILINE | re.DOTALL)
FIRST, FEED = (block for block in BLOCKS if "import Rollcall\n" in block)
APP = "\n\n".join(block for block in BLOCKS if block not in (FIRST, FEED))
(CALLS,) = (block for block in re.findall(r"^```toml\n(.*?)^```$", GUIDE, re.MULTILINE | re.DOTALL) if "rooms" in block)


def run(folder: Path, *command: str | Path) -> str:
    return subprocess.run(command, cwd=folder, stdout=subprocess.PIPE, text=True, check=True, timeout=DEADLINE_S).stdout


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    """A server that requires no issuer or audience, as in the quick start."""
    folder = tmp_path_factory.mktemp("server")
    (folder / "auth.key").write_text(f"{KEY}\n")
    with run_server(folder, "[cluster]\npartitions = 4") as running:
        yield running


@pytest.fixture(scope="module")
def backend(server: Server) -> Iterator[Rollcall]:
    with Rollcall(server.url, key=server.key) as rollcall:
        yield rollcall


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory, server: Server) -> Path:
    """A folder with the guide's files, and a virtual environment that has only the wheel and its dependencies."""
    folder = tmp_path_factory.mktemp("project")
    run(PACKAGE, sys.executable, "-m", "hatchling", "build", "--target", "wheel", "--directory", folder)
    venv.create(folder / "venv", symlinks=True)
    offline = ["--no-index", "--find-links", os.environ["WHEELS"], "--no-compile"]
    run(folder, sys.executable, "-m", "pip", "--python", "venv", "install", *offline, *folder.glob("*.whl"))
    (folder / "auth.key").write_bytes(server.key)
    (folder / "webhook.secret").write_text(f"{SECRET}\n")
    for name, code in {"first.py": FIRST, "feed.py": FEED, "app.py": APP}.items():
        (folder / name).write_text(code.replace("http://127.0.0.1:7700", server.url))
    return folder


@dataclass
class App:
    process: Process
    http: httpx.Client

    def deliver(self, path: str, kind: str, **data: object) -> None:
        body = json.dumps({"type": kind, "timestamp": "2026-12-25T08:00:00Z", "data": data})
        assert self.http.post(path, content=body, headers=signed(body)).status_code == 204

    def printed(self, prefix: str) -> list[str]:
        return [line for line in self.process.output().splitlines() if line.startswith(prefix)]


@pytest.fixture(scope="module")
def app(project: Path) -> Iterator[App]:
    process = Process(project, sys.executable, "-m", "uvicorn", "app:app", "--port", "0", PYTHONPATH=f"{PACKAGE}/src")
    try:
        with closing(httpx.Client(base_url=process.word_after("running on "), timeout=DEADLINE_S)) as http:
            yield App(process, http)
    finally:
        process.kill()


def test_the_first_example_runs_with_the_wheel(project: Path) -> None:
    assert f"```text\n{run(project, 'venv/bin/python', '-I', 'first.py')}```" in GUIDE
    assert {"py.typed", "LICENSE-MIT", "LICENSE-APACHE"} <= {
        path.name for path in project.glob("**/rollcall_sdk*/**/*")
    }


def test_the_feed_example_prints_who_is_online(project: Path, backend: Rollcall) -> None:
    user = someone("bob")
    backend.sessions.open(user)
    process = Process(project, "venv/bin/python", "feed.py")
    try:
        assert process.word_after(f"{user} is ") == "online"
        assert process.output().startswith("Everyone is offline")
    finally:
        process.kill()


def test_the_app_serves_a_token(app: App, server: Server) -> None:
    headers = {"authorization": f"Bearer {app.http.get('/rollcall-token').text}"}
    assert app.http.get(f"{server.url}/v1/users/me/presence", headers=headers).json()["user"] == "alice"


def test_the_app_pushes_unless_the_user_is_active(app: App, backend: Rollcall) -> None:
    def pushes(to: str) -> bool:
        return bool(app.http.post("/messages", json={"to": to, "text": "Hi"}).json()["pushed"])

    user = someone("bob")
    assert pushes(user)
    assert app.printed("Push") == [f"Push to {user}: Hi"]
    backend.status.set(user, "invisible")
    session = backend.sessions.open(user)["session"]
    until(lambda: not pushes(user))
    backend.sessions.heartbeat(user, session, activity="idle")
    assert pushes(user)
    backend.dnd.snooze(user, 3600)
    assert not pushes(user)
    assert pushes("rejected ID")


@pytest.mark.parametrize(
    "reply", [Reply(hangs=True), Reply(body='{"activities":[{"state":"active","dnd":false,"stale":true}]}')]
)
def test_the_recipe_pushes_in_doubt_after_one_attempt(script: Script, reply: Reply) -> None:
    node = script(reply)
    [recipe] = re.findall(r"^async def needs_push.*?\n\n\n", GUIDE, re.MULTILINE | re.DOTALL)
    rollcall = AsyncRollcall(node.url, key=KEY, timeout=2 * DEADLINE_S)
    names: dict[str, Any] = {"rollcall": rollcall, "RollcallError": RollcallError}
    exec(recipe, names)
    assert asyncio.run(asyncio.wait_for(names["needs_push"]("bob"), DEADLINE_S))
    assert len(node.requests) <= 1


def test_the_app_hides_a_friend_who_has_blocked_the_user(app: App, backend: Rollcall) -> None:
    user, friend = someone("alice"), someone("bob")
    backend.befriend(user, friend)
    backend.sessions.open(friend)
    assert app.http.get(f"/users/{user}/friends").json()[0]["status"] == "online"
    backend.blocks.update(friend, add=[user])
    assert app.http.get(f"/users/{user}/friends").json()[0]["status"] == "offline"


def test_the_app_syncs_a_workspace(app: App, backend: Rollcall) -> None:
    path = "/workspaces/acme/members"
    assert app.http.put(path, json=["alice", "bob"]).json() == {"added": ["alice", "bob"], "removed": []}
    assert app.http.put(path, json=["alice", "carol"]).json() == {"added": ["carol"], "removed": ["bob"]}
    assert app.http.get("/workspaces/acme/online").json() == []
    backend.sessions.open("carol")
    assert app.http.get("/workspaces/acme/online").json() == ["carol"]


def test_the_app_frees_the_seats_of_a_real_server(app: App, project: Path, tmp_path: Path) -> None:
    config = CALLS.replace("http://127.0.0.1:8000", str(app.http.base_url)).replace("../my-backend", str(project))

    def start(stack: ExitStack) -> Server:
        folder = tmp_path / someone("cluster")
        folder.mkdir()
        (folder / "auth.key").write_text(f"{KEY}\n")
        return stack.enter_context(run_server(folder, f"cluster.partitions = 4\n{config}"))

    def join(stack: ExitStack, server: Server, user: str) -> ClientConnection:
        with Rollcall(server.url, key=server.key) as rollcall:
            headers = {"authorization": f"Bearer {rollcall.create_token(user, rooms=['call-8'])}"}
        url = f"{server.url.replace('http', 'ws')}/v1/connect"
        taken = app.printed("Taken call-8")
        socket = stack.enter_context(open_socket(url, additional_headers=headers))
        socket.send(json.dumps({"type": "join", "room": "call-8"}))
        until(lambda: app.printed("Taken call-8") == [*taken, f"Taken call-8/{user}"])
        return socket

    # The server is killed before the sockets are closed, so it never reports that Ann left.
    with ExitStack() as sockets, ExitStack() as servers:
        lost = start(servers)
        join(sockets, lost, "ann")
        join(sockets, lost, "ben").close()
        until(lambda: app.printed("Freed call-8") == ["Freed call-8/ben"])

    # A new cluster resets the app, and its versions are higher.
    with ExitStack() as stack:
        rebuilt = start(stack)
        until(lambda: app.printed("Freed call-8") == ["Freed call-8/ben", "Freed call-8/ann"])
        join(stack, rebuilt, "ben")


def test_the_app_orders_seats_by_version_and_keeps_those_that_a_sync_names(app: App) -> None:
    """A real server does not reorder its requests on demand, so this test signs its own."""
    path = "/webhooks/calls"

    def change(user: str, present: bool, version: int) -> None:
        entry = {"room": "call-7", "user": user, "present": present, "users": 1, "at": 1, "version": version}
        app.deliver(path, "room.changed", changes=[entry])

    for user in ("ann", "ben", "cy", "dee"):
        change(user, True, 5)
    change("ann", False, 4)
    change("ben", False, 6)
    change("ben", True, 5)
    app.deliver(path, "room.reset")
    change("ann", True, 7)
    change("ben", True, 5)
    change("dee", True, 8)
    app.deliver(path, "room.synced")
    change("ben", False, 9)
    change("dee", False, 10)
    assert app.printed("Freed call-7") == ["Freed call-7/ben", "Freed call-7/cy", "Freed call-7/dee"]


def test_the_app_keeps_the_highest_version_of_a_presence(app: App) -> None:
    path = "/webhooks/presence"
    assert app.http.post(path, json={"type": "presence.reset"}).status_code == 400
    app.deliver(path, "presence.changed", presences=[{"user": "eve", "status": "away", "version": 5}])
    app.deliver(path, "presence.changed", presences=[{"user": "eve", "status": "online", "version": 4}])
    app.deliver(path, "novel")
    app.deliver(path, "presence.reset")
    app.deliver(path, "presence.changed", presences=[{"user": "eve", "status": "dnd", "version": 1}])
    assert app.printed("eve") == ["eve is away", "eve is dnd"]


def test_the_gateway_script_names_the_package_that_it_lacks_and_runs_with_it(project: Path, server: Server) -> None:
    page = (PACKAGE / "../../docs/guides/gateways.md").read_text()
    [code] = re.findall(r"^```python\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    code = code.replace("http://127.0.0.1:7700", server.url)
    bare = subprocess.run(
        [project / "venv/bin/python", "-c", code], cwd=project, capture_output=True, timeout=DEADLINE_S
    )
    assert b"pip install 'websockets" in bare.stderr
    assert f"```text\n{run(project, 'env', f'PYTHONPATH={PACKAGE}/src', sys.executable, '-c', code)}```" in page
