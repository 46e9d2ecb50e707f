"""What controllers leave of other programs' marks, beside kube-controller-manager.

The objects of sources.yaml are created. They and all that controllers make get a foreign label,
annotation and condition. In a second namespace they also get a finalizer, and in a third an owner.
Then the sources change, and are deleted. After each step both clusters must have the same objects,
with the same keys and marks.
"""

import collections
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml
from report import Report
from servers import Server

FOREIGN = "example.com/foreign"
NAMESPACES = ["marked", "held", "owned"]
MADE = [
    ("v1", "Namespace"),
    ("apps/v1", "ControllerRevision"),
    ("discovery.k8s.io/v1", "EndpointSlice"),
    ("resource.k8s.io/v1", "ResourceClaim"),
]
# These have no conditions in their status.
PLAIN = {"CronJob", "PersistentVolume", "ResourceClaim", "ResourceQuota"}
# A controller that wrongly undoes a mark has this long to do so, after both clusters agree.
QUIET_SECONDS = 5
# A CronJob may wait a minute, and Kubernetes' garbage collector 30 seconds for a new kind.
SETTLE_SECONDS = 90


def sources(namespace: str) -> list[dict[str, Any]]:
    text = Path(__file__).with_name("sources.yaml").read_text()
    return list(yaml.safe_load(text.replace("NAMESPACE", namespace)))


def keys(value: Any, path: str = "") -> Iterator[str]:
    """The path of each key, with `=null` where that is its value. Conditions are named by their type."""
    if isinstance(value, dict):
        for key, inner in value.items():
            if key != "managedFields":
                yield f"{path}/{key}{'=null' if inner is None else ''}"
                yield from keys(inner, f"{path}/{key}")
    elif isinstance(value, list):
        for item in value:
            if path.endswith("/finalizers"):
                yield f"{path}[{item}]"
            name = item.get("type" if path.endswith("/conditions") else "kind", "") if isinstance(item, dict) else ""
            yield from keys(item, f"{path}[{name}]")


class Cluster:
    def __init__(self, server: Server) -> None:
        self.server = server
        kinds = {(it["apiVersion"], it["kind"]) for it in sources("any")} | set(MADE)
        self.collections = {kind: server.collection(version, kind, "{}") for version, kind in sorted(kinds)}

    def collection(self, kind: str, namespace: str) -> str:
        return self.collections[kind].format(namespace)

    def path(self, item: dict[str, Any], namespace: str) -> str:
        return f"{self.collection(item['kind'], namespace)}/{item['metadata']['name']}"

    def objects(self, namespace: str) -> Iterator[dict[str, Any]]:
        for kind, collection in self.collections.items():
            for item in self.server.require("GET", self.collection(kind, namespace))["items"]:
                name = item["metadata"]["name"]
                if name != "owner" and ("{}" in collection or namespace in name):
                    yield item | {"kind": kind, "apiVersion": ""}

    def state(self, namespace: str) -> dict[str, dict[str, int]]:
        """For each kind and source, how many objects there are, and how many have each key."""
        counts: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)
        for item in self.objects(namespace):
            labels = item["metadata"].get("labels", {})
            source = labels.get("kubernetes.io/service-name") or labels.get("source") or item["metadata"]["name"]
            counts[f"{item['kind']}/{source.replace(namespace, 'own')}"].update({"count", *keys(item)})
        return {subject: dict(count) for subject, count in counts.items()}

    def create(self, namespace: str) -> None:
        ask = self.server.require
        ask("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        deadline = time.monotonic() + SETTLE_SECONDS
        for made in ("serviceaccounts/default", "configmaps/kube-root-ca.crt"):
            while self.server.ask("GET", f"/api/v1/namespaces/{namespace}/{made}")[0] != 200:
                if time.monotonic() > deadline:
                    raise SystemExit(f"{self.server.name} has not made {made}")
                time.sleep(0.1)
        for source in sources(namespace):
            body = {key: value for key, value in source.items() if key not in ("change", "stays")}
            body["metadata"].setdefault("labels", {})["source"] = body["metadata"]["name"]
            ask("POST", self.collection(source["kind"], namespace), body)
            if "status" in source:
                ask("PATCH", f"{self.path(source, namespace)}/status", {"status": source["status"]})

    def mark(self, namespace: str) -> None:
        ask = self.server.require
        ask("POST", self.collection("ClusterRole", ""), {"metadata": {"name": "owner"}})
        role = ask("GET", f"{self.collection('ClusterRole', '')}/owner")
        owner = {"apiVersion": role["apiVersion"], "kind": "ClusterRole", "name": "owner", "uid": role["metadata"]["uid"]}
        condition = {"type": "Foreign", "status": "True", "reason": "Set", "message": "by another program"}
        condition["lastTransitionTime"] = "2026-01-01T00:00:00Z"
        for item in list(self.objects(namespace)):
            marks: dict[str, Any] = {"labels": {FOREIGN: "yes"}, "annotations": {FOREIGN: "yes"}}
            if namespace == "held":
                marks["finalizers"] = [*item["metadata"].get("finalizers", []), FOREIGN]
            if namespace == "owned":
                marks["ownerReferences"] = [*item["metadata"].get("ownerReferences", []), owner]
            path = self.path(item, namespace)
            ask("PATCH", path, {"metadata": marks})
            if "status" in item and item["kind"] not in PLAIN:
                conditions = ask("GET", path)["status"].get("conditions") or []
                ask("PATCH", f"{path}/status", {"status": {"conditions": [*conditions, condition]}})

    def change(self, namespace: str) -> None:
        for source in sources(namespace):
            self.server.require("PATCH", self.path(source, namespace), source["change"])

    def delete(self, namespace: str) -> None:
        for source in reversed(sources(namespace)):
            if not source.get("stays"):
                self.server.require("DELETE", f"{self.path(source, namespace)}?propagationPolicy=Background")


def pairs(clusters: list[Cluster]) -> list[tuple[str, str, Any, Any]]:
    found = []
    for namespace in NAMESPACES:
        theirs, ours = (cluster.state(namespace) for cluster in clusters)
        found += [(name, namespace, theirs.get(name), ours.get(name)) for name in sorted(theirs.keys() | ours.keys())]
    return found


def settled(clusters: list[Cluster], report: Report, awaited: str) -> list[tuple[str, str, Any, Any]]:
    """The state once it agrees, has the awaited subject and stays so, or else when the time is over."""
    deadline = time.monotonic() + SETTLE_SECONDS
    last, since = pairs(clusters), time.monotonic()
    while time.monotonic() < deadline:
        time.sleep(1)
        if (present := pairs(clusters)) != last:
            last, since = present, time.monotonic()
        lines = (line for name, _, *values in last for line in report.lines(name, *values))
        is_complete = sum(name == awaited for name, *_ in last) == len(NAMESPACES)
        if is_complete and time.monotonic() - since > QUIET_SECONDS and all(map(report.is_known, lines)):
            break
    return last


def compare(both: list[Server], report: Report) -> None:
    clusters = [Cluster(server) for server in both]
    for step in (Cluster.create, Cluster.mark, Cluster.change, Cluster.delete):
        for namespace in NAMESPACES:
            for cluster in clusters:
                step(cluster, namespace)
        awaited = "Job/often" if step is Cluster.create else "Namespace/own"
        for name, namespace, theirs, ours in settled(clusters, report, awaited):
            report.compare(name, f"{step.__name__} in {namespace}", theirs, ours)
