"""What the cluster says of the replicated PVC `data` in the namespace `shop`."""

import json
from dataclasses import dataclass
from functools import partial

from machines import pontoon, wait_for

shop = partial(pontoon, "--namespace=shop")


@dataclass(frozen=True)
class Volume:
    name: str
    primary: str | None
    current: list[str]
    resyncing: list[str]
    is_whole: bool

    @staticmethod
    def read() -> "Volume":
        claim = json.loads(shop("get", "pvc", "data", "-o", "json"))
        summary = json.loads(claim["metadata"].get("annotations", {}).get("pontoon/replication", "{}"))
        replicas = summary.get("replicas", {})
        current = [node for node, replica in replicas.items() if replica["isCurrent"]]
        resyncing = [node for node, replica in replicas.items() if replica["resync"] is not None]
        has_error = any(replica["error"] for replica in replicas.values())
        is_whole = len(current) == summary.get("copies") and summary["degradedSince"] is None and not has_error
        return Volume(claim["spec"].get("volumeName", ""), summary.get("primary"), current, resyncing, is_whole)


def wait_until_whole() -> None:
    wait_for("a volume whose replicas are all current", lambda: Volume.read().is_whole)
