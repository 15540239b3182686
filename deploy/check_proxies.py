"""Tests haproxy.cfg and nginx.conf. `deploy/check proxies` runs this against a local node."""

import argparse
import http.client
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
import tomllib
import uuid
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from io import BufferedReader
from pathlib import Path

import jwt

ROOT = Path(__file__).resolve().parent.parent
# Enough for a debug build on a busy machine.
TIMEOUT_S = 60
# Tokens of under 1, 8 and 79 KiB. The last nearly fills the 80 KiB of headers that a node accepts.
GROUP_COUNTS = (1, 160, 1_550)
# The longest time for which a node holds a handshake.
HOLD_S = 55
# A busy node responds and pings late.
MARGIN_S = 10
FILES = {"haproxy": "haproxy.cfg", "nginx": "nginx.conf"}
# The directives that limit the wait for a response, and the silence of a WebSocket.
RESPONSE_TIMEOUTS = {"haproxy": ("timeout client", "timeout server"), "nginx": ("proxy_read_timeout",)}
TUNNEL_TIMEOUT = {"haproxy": "timeout tunnel", "nginx": "proxy_read_timeout"}
UNIT_S = {"s": 1, "m": 60, "h": 3_600}
CLAIMED_ADDRESS = "203.0.113.7"
UPGRADE = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
}


@dataclass(frozen=True)
class Ports:
    proxy: int
    node: int
    ops: int


def start_nginx(config: str, ports: Ports, directory: Path) -> subprocess.Popen[bytes]:
    """Runs `config` as the content of the `http` block."""
    assert "listen 80;" in config, "nginx.conf must listen on port 80"
    config = config.replace("listen 80;", f"listen 127.0.0.1:{ports.proxy};")
    config = re.sub(r"[\d.]+:7700", f"127.0.0.1:{ports.node}", config)
    paths = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "scgi", "uwsgi"))
    # The workers may run as another user.
    directory.chmod(0o755)
    file = directory / "nginx.conf"
    file.write_text(f"daemon off; pid pid; events {{}} http {{ access_log off; log_not_found off; {paths}\n{config} }}")
    return subprocess.Popen(["nginx", "-e", "stderr", "-p", directory, "-c", file])


def start_haproxy(config: str, ports: Ports, directory: Path) -> subprocess.Popen[bytes]:
    """Runs `config` with the one node as each of its servers."""
    node, proxy = f"127.0.0.1:{ports.node}", f"127.0.0.1:{ports.proxy}"
    config = re.sub(r"(?m)^( +bind) .*", rf"\1 {proxy}", config)
    file = directory / "haproxy.cfg"
    file.write_text(re.sub(r"(?m)^( +server \w+) \S+", rf"\1 {node}", config))
    # The name server gets no queries, because all servers are given by IP address.
    env = {"MAXCONN": "100", "NAMESERVER": proxy} | {f"N{n}_OPS_PORT": str(ports.ops) for n in (1, 2, 3)}
    return subprocess.Popen(["haproxy", "-db", "-f", file], env=os.environ | env, stdout=subprocess.DEVNULL)


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def running(program: str, config: str, node_port: int, ops_port: int) -> Iterator[int]:
    """Runs a proxy, and yields its port."""
    # No timeout may fire: it would fail a slow health check, or pass for the close of an abandoned handshake.
    config = re.sub(r"(timeout [\w-]+|_timeout|\binter) \d+[smh]\b", r"\1 1d", config)
    with socket.create_server(("127.0.0.1", 0)) as free:
        ports = Ports(free.getsockname()[1], node_port, ops_port)
    with tempfile.TemporaryDirectory() as directory:
        proxy = (start_nginx if program == "nginx" else start_haproxy)(config, ports, Path(directory))
        try:
            deadline = time.monotonic() + TIMEOUT_S
            while not is_listening(ports.proxy):
                if proxy.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"{program} did not start")
                time.sleep(0.05)
            yield ports.proxy
        finally:
            proxy.terminate()
            proxy.wait()


def status(port: int, path: str, headers: dict[str, str]) -> int | None:
    """The status of a GET request, or None if there is no response."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
    try:
        connection.request("GET", path, headers=headers)
        return connection.getresponse().status
    except OSError, http.client.HTTPException:
        return None
    finally:
        connection.close()


def check_large_tokens(port: int, key: str) -> Iterator[str]:
    """Makes a browser client's requests with tokens of each size, and describes those that fail."""
    for count in GROUP_COUNTS:
        # Only the size matters, so the groups are in a claim that the node does not read.
        groups = [str(uuid.UUID(int=n)) for n in range(count)]
        claims = {"sub": "alice", "scope": "service", "exp": int(time.time()) + 600, "teams": groups}
        token = jwt.encode(claims, jwt.Key.load(key, "HS256"))
        upgrade = UPGRADE | {
            "Origin": f"http://127.0.0.1:{port}",
            "Sec-WebSocket-Protocol": f"rollcall.v1, bearer.{token}",
        }
        bearer = {"Authorization": f"Bearer {token}"}
        for path, headers, expected in (("/v1/connect", upgrade, 101), ("/v1/groups/acme/members", bearer, 200)):
            if (actual := status(port, path, headers)) != expected:
                yield f"{path} with a token of {len(token)} bytes returned {actual}, not {expected}"


def user_paths() -> set[str]:
    """An example of each path in the OpenAPI document that accepts a user's token."""
    document = json.loads((ROOT / "docs/reference/openapi.json").read_text())
    paths = set()
    for note in ("Requires the user's own token", "Accepts any token"):
        found = {
            re.sub(r"{\w+}", "some-id", path)
            for path, operations in document["paths"].items()
            if any(note in operation.get("description", "") for operation in operations.values())
        }
        assert found, f"no operation in the OpenAPI document says: {note}"
        paths |= found
    return paths


def check_paths(program: str, port: int, node_port: int) -> Iterator[str]:
    """Without a token, a node responds to these with 200, 401 or 405. A 404 comes from the proxy."""
    for path in sorted({"/rollcall.js", "/rollcall/de.js", "/v1/poll/receive", "/v1/poll/send", *user_paths()}):
        actual = status(port, path, {})
        if actual in (None, http.client.NOT_FOUND) or actual != status(node_port, path, {}):
            yield f"{path} is not forwarded: it returned {actual}"
    if program == "nginx":
        for path in ("/openapi.json", "/v1/cluster/status", "/v1/gateway", "/v1/bans"):
            if status(port, path, {}) != http.client.NOT_FOUND:
                yield f"{path} is forwarded, but is not for users"


@contextmanager
def accepted_handshake(node: socket.socket) -> Iterator[tuple[http.client.HTTPMessage, BufferedReader]]:
    """Yields the headers of the next handshake that reaches `node`, and the rest of its connection."""
    node.settimeout(TIMEOUT_S)
    with node.accept()[0] as held, held.makefile("rb") as request:
        held.settimeout(TIMEOUT_S)
        assert request.readline().startswith(b"GET /v1/connect "), "the handshake did not reach the node"
        yield http.client.parse_headers(request), request


def check_abandoned_handshake(port: int, node: socket.socket) -> Iterator[str]:
    """Closes a handshake once it has reached `node`, a listener that never responds."""
    client = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
    client.request("GET", "/v1/connect", headers=UPGRADE)
    with accepted_handshake(node) as (_, request):
        client.close()
        try:
            with suppress(ConnectionResetError):
                request.read()
        except TimeoutError:
            yield "an abandoned handshake stays open toward the node"


def check_client_address(port: int, node: socket.socket, expected: str) -> Iterator[str]:
    """Sends a request that names another address. `node` must get the `expected` addresses."""
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)) as client:
        client.request("GET", "/v1/connect", headers=UPGRADE | {"X-Forwarded-For": CLAIMED_ADDRESS})
        with accepted_handshake(node) as (headers, _):
            if (actual := ", ".join(headers.get_all("X-Forwarded-For", []))) != expected:
                yield f"the node gets X-Forwarded-For: {actual}, not {expected}"


def check_timeouts(program: str, config: str) -> Iterator[str]:
    """Reads the timeouts, because waiting for them would take minutes."""
    defaults = tomllib.loads((ROOT / "config/rollcall.example.toml").read_text())
    waits = [(directive, HOLD_S, "hold") for directive in RESPONSE_TIMEOUTS[program]]
    waits.append((TUNNEL_TIMEOUT[program], defaults["presence"]["max_ping_interval_ms"] // 1_000, "ping interval"))
    for directive, wait_s, reason in waits:
        values = re.findall(rf"(?m)^\s*{directive}\s+(\d+)(\w*)", config)
        if min((int(number) * UNIT_S.get(unit, 0) for number, unit in values), default=0) < wait_s + MARGIN_S:
            yield f"set {directive} to at least {wait_s + MARGIN_S}s (in s, m or h), to cover the longest {reason}"


def check_proxy(program: str, node_port: int, ops_port: int, key: str) -> Iterator[str]:
    config = (ROOT / "deploy" / FILES[program]).read_text()
    yield from check_timeouts(program, config)
    with running(program, config, node_port, ops_port) as port:
        yield from check_paths(program, port, node_port)
        yield from check_large_tokens(port, key)
    with (
        socket.create_server(("127.0.0.1", 0)) as node,
        running(program, config, node.getsockname()[1], ops_port) as port,
    ):
        yield from check_abandoned_handshake(port, node)
        # Such a client can be in the nodes' http.trusted_proxies, as the host of a Compose project is.
        yield from check_client_address(port, node, "127.0.0.1")
    if program == "haproxy":
        behind_proxies = config.replace("\nglobal\n", '\nglobal\n    setenv TRUSTED_PROXIES "192.0.2.1 127.0.0.0/8"\n')
        with (
            socket.create_server(("127.0.0.1", 0)) as node,
            running(program, behind_proxies, node.getsockname()[1], ops_port) as port,
        ):
            yield from check_client_address(port, node, f"{CLAIMED_ADDRESS}, 127.0.0.1")


def check_pages() -> Iterator[str]:
    """The manual includes the tested files, and has no untested copies."""
    pages = {page.relative_to(ROOT): page.read_text() for page in (ROOT / "docs").rglob("*.md")}
    for program, name in FILES.items():
        if not any(f"deploy/{name}) <!-- include {program} -->" in text for text in pages.values()):
            yield f"no page includes deploy/{name}"
        for page, text in pages.items():
            if f"```{program}\n" in text:
                yield f"{page}: include deploy/{name} instead of a copy"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("port", type=int)
    parser.add_argument("ops_port", type=int)
    parser.add_argument("key_file", type=Path)
    args = parser.parse_args()
    key = args.key_file.read_text().strip()
    problems = list(check_pages())
    for program, name in FILES.items():
        problems += [f"{name}: {problem}" for problem in check_proxy(program, args.port, args.ops_port, key)]
    sys.exit("\n".join(problems) or None)


if __name__ == "__main__":
    main()
