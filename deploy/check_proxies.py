"""Sends large tokens through each nginx and HAProxy example. `deploy/check proxies` runs this against a local node."""

import argparse
import http.client
import os
import re
import socket
import subprocess
import sys
import tempfile
import textwrap
import time
import uuid
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import jwt

ROOT = Path(__file__).resolve().parent.parent
# Enough for a debug build on a busy machine.
TIMEOUT_S = 60
# Tokens of under 1, 8 and 79 KiB. The last nearly fills the 80 KiB of headers that a node accepts.
GROUP_COUNTS = (1, 160, 1_550)


@dataclass(frozen=True)
class Ports:
    proxy: int
    node: int
    ops: int


def examples() -> Iterator[tuple[str, str, str]]:
    """The file name, the program and the text of each proxy configuration."""
    yield "haproxy.cfg", "haproxy", (ROOT / "deploy/haproxy.cfg").read_text()
    for page in sorted((ROOT / "docs").rglob("*.md")):
        for program, block in re.findall(r"```(nginx|haproxy)\n(.*?)```", page.read_text(), re.DOTALL):
            yield page.name, program, textwrap.dedent(block)


def start_nginx(config: str, ports: Ports, directory: Path) -> subprocess.Popen[bytes]:
    """Runs `config` as the content of the `http` block."""
    assert "listen 80;" in config, "an nginx example must listen on port 80"
    config = config.replace("listen 80;", f"listen 127.0.0.1:{ports.proxy};")
    config = re.sub(r"[\d.]+:7700", f"127.0.0.1:{ports.node}", config)
    paths = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "scgi", "uwsgi"))
    file = directory / "nginx.conf"
    file.write_text(f"daemon off; pid pid; events {{}} http {{ access_log off; {paths}\n{config} }}")
    return subprocess.Popen(["nginx", "-e", "stderr", "-p", directory, "-c", file])


def start_haproxy(config: str, ports: Ports, directory: Path) -> subprocess.Popen[bytes]:
    """Runs `config` with the one node as each of its servers."""
    node, proxy = f"127.0.0.1:{ports.node}", f"127.0.0.1:{ports.proxy}"
    config = re.sub(r"(?m)^( +bind) .*", rf"\1 {proxy}", config).replace("port 7790", f"port {ports.ops}")
    file = directory / "haproxy.cfg"
    file.write_text(re.sub(r"(?m)^( +server \w+) \S+", rf"\1 {node}", config))
    # The name server gets no queries, because all servers are given by IP address.
    env = {"MAXCONN": "100", "NAMESERVER": proxy} | {f"N{n}_OPS_PORT": str(ports.ops) for n in (1, 2, 3)}
    return subprocess.Popen(["haproxy", "-db", "-f", file], env=os.environ | env, stdout=subprocess.DEVNULL)


def status(port: int, path: str, headers: dict[str, str]) -> int | None:
    """The status of a GET request, or None if there is no response."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
    try:
        connection.request("GET", path, headers=headers)
        return connection.getresponse().status
    except (OSError, http.client.HTTPException):
        return None
    finally:
        connection.close()


def failures(port: int, key: str) -> Iterator[str]:
    """Makes a browser client's requests with tokens of each size, and describes those that fail."""
    for count in GROUP_COUNTS:
        # Only the size matters, so the groups are in a claim that the node does not read.
        groups = [str(uuid.UUID(int=n)) for n in range(count)]
        token = jwt.encode({"sub": "alice", "scope": "service", "exp": int(time.time()) + 600, "teams": groups}, key)
        upgrade = {
            "Connection": "Upgrade",
            "Upgrade": "websocket",
            "Origin": f"http://127.0.0.1:{port}",
            "Sec-WebSocket-Version": "13",
            "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
            "Sec-WebSocket-Protocol": f"rollcall.v1, bearer.{token}",
        }
        bearer = {"Authorization": f"Bearer {token}"}
        for path, headers, expected in (("/v1/connect", upgrade, 101), ("/v1/groups/acme/members", bearer, 200)):
            if (actual := status(port, path, headers)) != expected:
                yield f"{path} with a token of {len(token)} bytes returned {actual}, not {expected}"


def check(program: str, config: str, ports: Ports, key: str) -> list[str]:
    with tempfile.TemporaryDirectory() as directory:
        proxy = (start_nginx if program == "nginx" else start_haproxy)(config, ports, Path(directory))
        try:
            deadline = time.monotonic() + TIMEOUT_S
            while status(ports.proxy, "/v1/connect", {}) in (None, 503):
                if proxy.poll() is not None or time.monotonic() > deadline:
                    return [f"{program} did not become ready"]
                time.sleep(0.05)
            return list(failures(ports.proxy, key))
        finally:
            proxy.terminate()
            proxy.wait()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("port", type=int)
    parser.add_argument("ops_port", type=int)
    parser.add_argument("key_file", type=Path)
    args = parser.parse_args()
    key = args.key_file.read_text().strip()
    missing = {"web-app.md", "load-balancer.md"} - {name for name, _, _ in examples()}
    problems = [f"{name}: no code block is marked nginx or haproxy" for name in missing]
    for name, program, config in examples():
        with socket.create_server(("127.0.0.1", 0)) as free:
            ports = Ports(free.getsockname()[1], args.port, args.ops_port)
        problems += [f"{name}: {problem}" for problem in check(program, config, ports, key)]
    sys.exit("\n".join(problems) or None)


if __name__ == "__main__":
    main()
