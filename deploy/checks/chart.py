"""Lints and renders the Helm chart, without a cluster."""

import os
import re
import tempfile
import tomllib
from pathlib import Path
from typing import Any

import yaml

from commands import CHART, ROOT, offline_helm, run

ALL_FEATURES = Path(__file__).with_name("all-features.yaml")
WEBHOOK_SECRET = "whsec_" + "abcd" * 8
KEYS = "--set=keys.existingSecret=rollcall-keys"
# Invalid values, and what the error must mention.
INVALID = {
    "keys.existingSecret=": "set keys.existingSecret",
    "replicas=0": "replicas",
    "replicas=2": "3 or more",
    "replicaCount=3": "replicaCount",
    "podDisruptionBudget.maxUnavailable=2,replicas=5": "evicting two pods",
    "podDisruptionBudget.maxUnavailable=2,replicas=4,config.cluster.replication=5": "evicting two pods",
    "ingress.enabled=true": "set ingress.host",
    "config.http.listen=x": "the chart manages config.http.listen",
    "config.webhooks[0].name=crm": "secret_file",
    "config.cluster.old_key_file=/etc/rollcall-secrets/old/key": "add it to secretMounts",
    "podMonitor.intervalSeconds=120": "intervalSeconds",
    f"fullnameOverride={'a' * 46}": "at most 45 characters",
}


def render(*options: object, release: str = "rollcall", **process: Any) -> dict[str, Any]:
    """The rendered objects, by KIND/NAME."""
    documents = yaml.safe_load_all(offline_helm("template", release, CHART, KEYS, *options, **process))
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in documents if each}


def check_defaults() -> None:
    objects = render()
    assert not any(name.startswith("Secret/") for name in objects), "the manifests contain keys"
    spec = objects["StatefulSet/rollcall"]["spec"]
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}}
    immutable = {
        "serviceName": "rollcall-peers",
        "podManagementPolicy": "Parallel",
        "selector": {"matchLabels": {"app.kubernetes.io/name": "rollcall"}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
    }
    assert {field: spec[field] for field in immutable} == immutable, "existing clusters could not be upgraded"
    probe = spec["template"]["spec"]["containers"][0]["readinessProbe"]
    assert probe["httpGet"]["path"] == "/readyz?synced=true", "rollouts would not wait for catch-up"
    assert objects["Service/rollcall-peers"]["spec"]["publishNotReadyAddresses"], "a cold start would deadlock"
    for option, restarts in (("replicas=5", False), ("config.limits.rooms=5", True)):
        template = render("--set", option)["StatefulSet/rollcall"]["spec"]["template"]
        assert (template != spec["template"]) == restarts, f"{option} must restart {'all' if restarts else 'no'} pods"


def check_disruption_budget() -> None:
    five = "replicas=5,config.cluster.replication=5"
    for options, expected in ((five, 1), (f"{five},podDisruptionBudget.maxUnavailable=2", 2)):
        assert render("--set", options)["PodDisruptionBudget/rollcall"]["spec"]["maxUnavailable"] == expected, options


def check_config(text: str, values: Any, work: Path) -> None:
    """The configuration file has the given values, and the server accepts it."""
    for section, settings in values.get("config", {}).items():
        found = tomllib.loads(text)[section]
        assert found == (found | settings if isinstance(settings, dict) else settings), f"{section} differs:\n{text}"
    (work / "secret").write_text(WEBHOOK_SECRET)
    (work / "rollcall.toml").write_text(re.sub(r'/etc/rollcall-secrets/[^"]+', str(work / "secret"), text))
    run(os.environ["ROLLCALL"], "config", "--check", "--config", work / "rollcall.toml")


def check_all_features(work: Path) -> None:
    objects = render("--values", ALL_FEATURES, release="chat")
    pod = objects["StatefulSet/chat-rollcall"]["spec"]["template"]
    monitor = objects.pop("PodMonitor/chat-rollcall")["spec"]
    [endpoint] = monitor["podMetricsEndpoints"]
    assert monitor["selector"]["matchLabels"].items() <= pod["metadata"]["labels"].items(), "no pod is scraped"
    assert {"name": endpoint["port"], "containerPort": 7790} in pod["spec"]["containers"][0]["ports"], endpoint
    jobs = {rule["replacement"] for rule in endpoint["relabelings"] if rule["targetLabel"] == "job"}
    assert jobs == set(re.findall(r'job="(\w+)"', (ROOT / "deploy/alerts.yml").read_text())), "no alert would fire"
    (work / "all.yaml").write_text(yaml.safe_dump_all(objects.values()))
    run("kubernetes-validate", "--strict", work / "all.yaml")


def chart() -> None:
    """The chart renders valid objects and settings, also for the manual's examples, and rejects invalid values."""
    offline_helm("lint", "--strict", CHART, KEYS, "--values", ALL_FEATURES)
    check_defaults()
    check_disruption_budget()
    for option, expected in INVALID.items():
        error = offline_helm("template", "rollcall", CHART, KEYS, "--set", option, status=1)
        assert expected in error, f"{option}: {error}"
    examples = re.findall(r"(?s)```yaml\n(.*?)```", (ROOT / "docs/operations/kubernetes.md").read_text())
    with tempfile.TemporaryDirectory() as directory:
        check_all_features(Path(directory))
        for values in [ALL_FEATURES.read_text(), *examples]:
            text = render("--values", "-", input=values)["ConfigMap/rollcall"]["data"]["rollcall.toml"]
            check_config(text, yaml.safe_load(values), Path(directory))
