"""What the checks of an upgrade from the previous release share, whatever runs the nodes."""

import json
import os
import secrets
import sys
from collections.abc import Callable
from pathlib import Path

import httpx

from commands import until
from release import workspace

# A node logs this while it meets nodes of an earlier release.
ADVICE = "Stop all nodes that still run it"


def previous_artifacts() -> Path:
    if "PREVIOUS_ARTIFACTS" not in os.environ:
        sys.exit("set PREVIOUS_ARTIFACTS to the directory with the previous release's artifacts")
    return Path(os.environ["PREVIOUS_ARTIFACTS"]).resolve()


def wait_for_advice(log: Callable[[], str]) -> None:
    until(lambda: ADVICE in log(), lambda: f"the node does not say what to do:\n{log()}")


def assert_upgraded(status_json: str) -> None:
    """Every node runs this release, and its protocol version is in effect."""
    status = json.loads(status_json)
    running = {(node["version"], node["protocol"]) for node in status["nodes"]}
    assert running == {(workspace.version(), status["protocol"])}, status


class Writes:
    """Statuses that must survive. Each has its own user, so that no later write can hide its loss."""

    def __init__(self, url: str, token: str) -> None:
        self.url, self.headers = url, {"Authorization": f"Bearer {token}"}
        self.users: list[str] = []

    def request(self, method: str, user: str, body: object = None) -> httpx.Response:
        """Retries while nodes restart."""
        responses: list[httpx.Response] = []

        def succeeds() -> bool:
            url = f"{self.url}/v1/users/{user}/status"
            try:
                responses.append(httpx.request(method, url, json=body, headers=self.headers, trust_env=False))
            except httpx.TransportError:
                return False
            return responses[-1].is_success

        until(succeeds, lambda: f"{method} of {user}: {[response.text for response in responses[-1:]]}")
        return responses[-1]

    def add(self) -> None:
        for _ in range(30):
            user = secrets.token_hex(8)
            self.request("PUT", user, {"status": "dnd", "text": user})
            self.users.append(user)

    def verify(self) -> None:
        for user in self.users:
            setting = self.request("GET", user).json().get("setting") or {}
            assert setting.get("text") == user, f"the write of {user} is lost"
