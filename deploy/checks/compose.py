"""Runs compose.yml with Docker Compose, on Podman's API."""

import json
import re
import resource
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx
import yaml

from checks.images import COMPOSE_FILE, NODE_IMAGE, PREVIOUS_IMAGE
from checks.podman import inspect, podman
from checks.upgrades import Writes, assert_upgraded, wait_for_advice
from commands import run, until

NODES = ("n1", "n2", "n3")
URL = "http://127.0.0.1:7700"
SOCKET = Path("/run/podman.sock")


@contextmanager
def api_service(work: Path) -> Iterator[None]:
    log = work / "podman.log"
    with log.open("w") as output:
        command = ["podman", "system", "service", "--time=0", f"unix://{SOCKET}"]
        service = subprocess.Popen(command, stdout=output, stderr=output)
    try:
        until(SOCKET.exists, log.read_text)
        yield
    finally:
        service.terminate()
        service.wait()
        SOCKET.unlink(missing_ok=True)


class Project:
    def __init__(self, work: Path, cgroup: str) -> None:
        """Overrides only the cgroup, and the limits that a container cannot raise above this machine's."""
        self.work = work
        limits = {"nofile": resource.RLIMIT_NOFILE, "nproc": resource.RLIMIT_NPROC}
        ulimits = {name: resource.getrlimit(limit)[1] for name, limit in limits.items()}
        services = yaml.safe_load(COMPOSE_FILE.read_text())["services"]
        shared = {"cgroup_parent": cgroup, "ulimits": ulimits}
        override: dict[str, dict[str, object]] = {name: dict(shared) for name in services}
        # HAProxy does not start without file descriptors for its limit of connections.
        override["haproxy"]["environment"] = {"MAXCONN": "100"}
        (work / "override.json").write_text(json.dumps({"services": override}))

    def compose(self, *arguments: str) -> str:
        env = {"DOCKER_HOST": f"unix://{SOCKET}", "DOCKER_CONFIG": str(self.work)}
        files = ["--file", COMPOSE_FILE, "--file", self.work / "override.json"]
        return run("docker-compose", *files, *arguments, env=env).strip()

    def rollcall(self, *arguments: str) -> str:
        return self.compose("exec", "-T", "n1", "rollcall", *arguments)

    def start(self) -> None:
        self.compose("up", "--detach")
        assert "healthy, 3 of 3" in self.rollcall("status", "--wait", "2m", "--expect-nodes", "3")
        for node in NODES:
            podman("healthcheck", "run", container(node))


def container(service: str) -> str:
    return f"rollcall-{service}-1"


def network(service: str, field: str) -> str:
    return inspect(container(service), f"{{{{.NetworkSettings.Networks.rollcall_default.{field}}}}}")


def wait_for_proxy(client: httpx.Client) -> None:
    def status() -> int | str:
        try:
            return client.get("/v1/cluster/status").status_code
        except httpx.TransportError as error:
            return repr(error)

    until(lambda: status() == 200, lambda: f"HAProxy responds with {status()}")


def check_audit_log(project: Project, client: httpx.Client) -> None:
    """The log has the client's real address, whichever one the client claims."""
    client.post("/v1/cluster/backup/confirm", headers={"X-Forwarded-For": "203.0.113.7"}).raise_for_status()

    def audited() -> list[str]:
        return re.findall(r'action="confirmBackup".* client=(\S+)', project.compose("logs", *NODES))

    until(audited, lambda: "the call is not in the audit log")
    # This machine has the address of the gateway in the containers' network.
    address, proxy = network("haproxy", "Gateway"), network("haproxy", "IPAddress")
    assert audited() == [address], f"the audit log has {audited()}; the client is {address}, and HAProxy is {proxy}"


def check_recreation(project: Project, client: httpx.Client) -> None:
    """New containers keep the keys and the data, and the running HAProxy finds their new addresses."""
    client.put("/v1/users/alice/status", json={"status": "dnd", "text": "reading"}).raise_for_status()
    before = {network(node, "IPAddress") for node in NODES}
    project.compose("rm", "--stop", "--force", *NODES)
    project.start()
    assert before.isdisjoint(network(node, "IPAddress") for node in NODES), "a node has an earlier address"
    wait_for_proxy(client)
    assert "reading" in client.get("/v1/users/alice/export").raise_for_status().text


@contextmanager
def started_project(work: Path, cgroup: str) -> Iterator[Project]:
    project = Project(work, cgroup)
    with api_service(work):
        try:
            project.start()
            yield project
        finally:
            (work / "containers.log").write_text(project.compose("logs"))
            project.compose("down", "--volumes", "--timeout=0")


def compose_file(work: Path, cgroup: str) -> None:
    with started_project(work, cgroup) as project:
        headers = {"Authorization": f"Bearer {project.rollcall('token', 'ops', '--scope', 'admin')}"}
        with httpx.Client(base_url=URL, headers=headers, timeout=30, trust_env=False) as client:
            wait_for_proxy(client)
            assert client.get("/metrics").status_code == 404, "clients reach /metrics"
            check_audit_log(project, client)
            check_recreation(project, client)


def compose_upgrade(work: Path, cgroup: str) -> None:
    """The steps of docs/operations/upgrade.md, after an attempt to upgrade a single node."""
    current = podman("image", "inspect", "--format={{.Id}}", NODE_IMAGE)
    podman("tag", PREVIOUS_IMAGE, NODE_IMAGE)
    with started_project(work, cgroup) as project:
        writes = Writes(URL, project.rollcall("token", "ops", "--scope", "service"))
        writes.add()
        project.compose(
            "exec", "-T", "n1", "bash", "-o", "pipefail", "-c", "rollcall backup - | rollcall restore --check -"
        )
        podman("tag", current, NODE_IMAGE)
        assert "valid" in project.compose("run", "--rm", "--no-deps", "-T", "n1", "config", "--check")

        project.compose("up", "--detach", "--no-deps", "n3")
        wait_for_advice(lambda: project.compose("logs", "n3"))
        writes.add()
        assert inspect(container("n3"), "{{.State.Running}} {{.RestartCount}}") == "true 0"

        project.compose("stop", *NODES)
        project.start()
        assert_upgraded(project.rollcall("status", "--json"))
        writes.verify()
