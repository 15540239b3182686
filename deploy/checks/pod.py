"""Runs a pod as a local host: the command, environment, volumes and probes of its spec, in a network namespace."""

import base64
import re
import subprocess
import tarfile
import tempfile
import time
from pathlib import Path
from typing import Any

import httpx

from checks.container import Image
from checks.control_plane import ControlPlane
from commands import run, tool

BRIDGE = "pods"
SUBNET = "10.88.0"
RESTART_DELAY_S = 5


def ipv6_address(address: str) -> str:
    return address.replace(f"{SUBNET}.", "fd00:88::")


class Probe:
    def __init__(self, container: Any, kind: str, address: str, passing: bool) -> None:
        self.spec = container.get(kind)
        self.passing = passing or not self.spec
        self.failures = 0
        self.due = 0.0
        if self.spec:
            target = self.spec["httpGet"]
            [port] = [each["containerPort"] for each in container["ports"] if each["name"] == target["port"]]
            self.url = f"http://{address}:{port}{target['path']}"
            self.client = httpx.Client(
                timeout=self.spec["timeoutSeconds"], trust_env=False, headers={"Connection": "close"}
            )

    def poll(self) -> bool:
        if self.spec and time.monotonic() >= self.due:
            self.due = time.monotonic() + self.spec["periodSeconds"]
            try:
                self.client.get(self.url).raise_for_status()
                self.passing, self.failures = True, 0
            except httpx.HTTPError:
                self.failures += 1
                self.passing &= self.failures < self.spec["failureThreshold"]
        return self.passing


class Pod:
    def __init__(self, plane: ControlPlane, images: dict[str, Image], manifest: Any, number: int, work: Path) -> None:
        self.plane = plane
        self.metadata, self.spec = manifest["metadata"], manifest["spec"]
        [self.container] = self.spec["containers"]
        self.image = image = images[self.container["image"]]
        self.name: str = self.metadata["name"]
        self.path = f"/api/v1/namespaces/default/pods/{self.name}"
        self.link, self.address = f"pod{number}", f"{SUBNET}.{number}"
        self.work = work / f"{number}-{self.name}"
        self.work.mkdir()
        self.log = self.work / "log"
        self.enter = ["nsenter", f"--net=/run/netns/{self.link}", *image.enter(self.work / "root")]
        self.deleted = self.ready = False
        self.restarts = 0
        # When the pod last became ready, and when its process got SIGTERM.
        self.ready_at = self.stopped_at = 0.0
        assert self.spec["securityContext"]["runAsUser"] == image.user

        self.env = dict(image.env)
        fields = {f"metadata.labels['{label}']": value for label, value in self.metadata["labels"].items()}
        fields["metadata.name"] = self.name
        for variable in self.container["env"]:
            field = variable.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath")
            self.env[variable["name"]] = fields.get(field, "") if field else self.expand(variable["value"])

    def expand(self, text: str) -> str:
        return re.sub(r"\$\$|\$\((\w+)\)", lambda found: self.env.get(found[1], found[0]) if found[1] else "$", text)

    def volume(self, volume: Any) -> Path:
        group = self.spec["securityContext"]["fsGroup"]
        if claim := volume.get("persistentVolumeClaim"):
            bound = self.plane.get(f"persistentvolumeclaims/{claim['claimName']}")
            directory = self.work.parent / str(bound["spec"]["volumeName"])
            run("install", "--directory", "--mode=2775", f"--group={group}", directory)
            return directory
        directory = self.work / str(volume["name"])
        directory.mkdir()
        if "emptyDir" in volume:
            directory.chmod(0o777)
            return directory
        spec = volume.get("projected") or volume["secret"]
        existing = [secret["metadata"]["name"] for secret in self.plane.items("secrets")]
        if spec.get("optional") and spec["secretName"] not in existing:
            return directory
        for source in spec.get("sources", [volume]):
            if secret := source.get("secret"):
                data = self.plane.get(f"secrets/{secret.get('name') or secret['secretName']}")["data"]
                items = secret.get("items") or [{"key": key, "path": key} for key in data]
                files = {item["path"]: base64.b64decode(data[item["key"]]).decode() for item in items}
            else:
                files = self.plane.get(f"configmaps/{source['configMap']['name']}")["data"]
            for name, text in files.items():
                (directory / name).write_text(text)
                (directory / name).chmod(spec["defaultMode"])
        run("chgrp", "--recursive", group, directory)
        return directory

    def run_init_container(self, container: Any, volumes: dict[str, Path]) -> None:
        """This machine's rclone and cp stand in for the image of rclone."""
        mounts = {mount["mountPath"]: volumes[mount["name"]] for mount in container["volumeMounts"]}
        programs = {"/usr/local/bin/rclone": Path(tool("rclone", "rclone")), "/usr/bin/cp": Path("/usr/bin/cp")}
        self.image.mount(self.work / "init", mounts | programs)
        run(*self.image.enter(self.work / "init"), *container["command"], env=self.image.env)

    def prepare(self, hosts: Path) -> None:
        volumes = {volume["name"]: self.volume(volume) for volume in self.spec["volumes"]}
        for container in self.spec.get("initContainers", []):
            self.run_init_container(container, volumes)
        mounts = {mount["mountPath"]: volumes[mount["name"]] for mount in self.container["volumeMounts"]}
        self.image.mount(self.work / "root", {**mounts, "/etc/hosts": hosts})
        run("ip", "netns", "add", self.link)
        run("ip", "link", "add", self.link, "up", "master", BRIDGE, "type", "veth", "peer", "eth0", "netns", self.link)
        run(
            "ip",
            "-n",
            self.link,
            "-batch",
            "-",
            input=f"addr add {self.address}/24 dev eth0\nlink set eth0 up\nlink set lo up\n",
        )
        run("ip", "-n", self.link, "address", "add", f"{ipv6_address(self.address)}/64", "dev", "eth0", "nodad")

    def report(self, phase: str, ready: bool) -> None:
        self.ready = ready
        if ready:
            self.ready_at = time.monotonic()
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        conditions = [{"type": "Ready", "status": str(ready), "lastTransitionTime": now}]
        status = {"phase": phase, "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": conditions}
        patch = {"metadata": {"uid": self.metadata["uid"]}, "status": status}
        self.plane.api.patch(
            f"{self.path}/status", json=patch, headers={"Content-Type": "application/merge-patch+json"}
        )

    def run_container(self) -> int:
        command = [*self.container.get("command", self.image.entrypoint), *self.container.get("args", [])]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                [*self.enter, *map(self.expand, command)], env=self.env, stdout=log, stderr=log
            )
        self.report("Running", False)
        liveness = Probe(self.container, "livenessProbe", self.address, passing=True)
        readiness = Probe(self.container, "readinessProbe", self.address, passing=False)
        while self.process.poll() is None and not self.deleted:
            assert liveness.poll(), f"{self.name} failed its liveness probe"
            if readiness.poll() != self.ready:
                self.report("Running", not self.ready)
            time.sleep(0.1)
        self.report("Running", False)
        if self.process.poll() is None and (hooks := self.container.get("lifecycle")):
            self.exec(*hooks["preStop"]["exec"]["command"])
        self.stopped_at = time.monotonic()
        self.process.terminate()
        return self.process.wait(self.spec["terminationGracePeriodSeconds"])

    def run(self) -> None:
        """Returns when the pod is deleted."""
        status = self.run_container()
        while self.spec["restartPolicy"] == "Always" and not self.deleted:
            time.sleep(RESTART_DELAY_S)
            if not self.deleted:
                self.restarts += 1
                status = self.run_container()
        run("ip", "link", "delete", self.link)
        self.report("Failed" if status else "Succeeded", False)
        while not self.deleted:
            time.sleep(0.1)
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.metadata["uid"]}}
        self.plane.api.request("DELETE", self.path, json=options)

    def copy(self, source: Path, target: Path) -> None:
        """Like `kubectl cp`, which pipes an archive into the container's tar."""
        with tempfile.TemporaryFile() as file:
            with tarfile.open(fileobj=file, mode="w") as archive:
                archive.add(source, target.name)
            file.seek(0)
            run(*self.enter, "tar", "-xmf", "-", "-C", target.parent, env=self.env, stdin=file)

    def exec(self, *command: str) -> str:
        return run(*self.enter, *command, env=self.env, stderr=subprocess.PIPE)
