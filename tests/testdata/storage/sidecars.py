"""Provisions, attaches and resizes for driver.py, through the objects that the usual sidecars use:
sidecars.py STORE."""

import shutil
import sys
import time
from pathlib import Path

import requests
from kubernetes import client, config

store, DRIVER = Path(sys.argv[1]), "disks.test"
STORAGE, VOLUMES = "/apis/storage.k8s.io/v1", "/api/v1/persistentvolumes"
CLAIMS = "/api/v1/namespaces/default/persistentvolumeclaims"
config.load_kube_config()
settings, session = client.Configuration.get_default_copy(), requests.Session()
session.cert, session.verify, session.trust_env = (settings.cert_file, settings.key_file), settings.ssl_ca_cert, False


def call(method, path, **body):
    form = "application/merge-patch+json" if method == "PATCH" else "application/json"
    answer = session.request(method, settings.host + path, json=body or None, headers={"Content-Type": form})
    answer.raise_for_status()
    return answer.json()


def entry(node):
    return call("GET", f"{STORAGE}/csinodes/{node}")["spec"]["drivers"][0]


def provision(metadata, spec, **_):
    name, notes = f"pvc-{metadata['uid']}", metadata.get("annotations", {})
    if notes.get("volume.kubernetes.io/storage-provisioner") != DRIVER or "volumeName" in spec:
        return
    node = notes["volume.kubernetes.io/selected-node"]
    labels = call("GET", f"/api/v1/nodes/{node}")["metadata"]["labels"]
    zone = [{"key": key, "operator": "In", "values": [labels[key]]} for key in entry(node)["topologyKeys"]]
    (store / name / "data").mkdir(parents=True, exist_ok=True)
    secrets = {f"node{step}SecretRef": {"namespace": "kube-system", "name": step.lower()} for step in ("Stage", "Publish", "Expand")}
    call("POST", VOLUMES, metadata={"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": DRIVER}}, spec={
        **{key: spec[key] for key in ("accessModes", "storageClassName", "volumeMode")},
        "capacity": spec["resources"]["requests"],
        "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")},
        "csi": {"driver": DRIVER, "volumeHandle": name, "fsType": "ext4", **secrets},
        "mountOptions": ["noatime"],
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": zone}]}},
        "persistentVolumeReclaimPolicy": "Delete",
    })


def resize(metadata, spec, status, **_):
    size = spec["resources"]["requests"]
    if status.get("capacity", size) != size and status.get("allocatedResources") != size:
        call("PATCH", f"{VOLUMES}/{spec['volumeName']}", spec={"capacity": size})
        call("PATCH", f"{CLAIMS}/{metadata['name']}/status", status={
            "allocatedResources": size,
            "allocatedResourceStatuses": {"storage": "NodeResizePending"},
            "conditions": [{"type": "FileSystemResizePending", "status": "True"}],
        })


def attach(metadata, spec, status=None, **_):
    path = f"{STORAGE}/volumeattachments/{metadata['name']}"
    mark = store / spec["source"]["persistentVolumeName"] / "attached"
    if "deletionTimestamp" in metadata:
        mark.unlink(missing_ok=True)
        call("PATCH", path, metadata={"finalizers": None})
    elif not (status or {}).get("attached"):
        node = entry(spec["nodeName"])["nodeID"]
        call("PATCH", path, metadata={"finalizers": ["external-attacher/disks-test"]})
        assert not mark.exists() or mark.read_text() == node, "a volume is attached to two nodes"
        mark.write_text(node)
        call("PATCH", f"{path}/status", status={"attached": True, "attachmentMetadata": {"to": node}})


def delete(metadata, status, **_):
    if status["phase"] == "Released" and not (store / metadata["name"] / "attached").exists():
        shutil.rmtree(store / metadata["name"], ignore_errors=True)
        call("DELETE", f"{VOLUMES}/{metadata['name']}")


while True:
    for work, path in (provision, CLAIMS), (resize, CLAIMS), (attach, f"{STORAGE}/volumeattachments"), (delete, VOLUMES):
        try:
            for item in call("GET", path)["items"]:
                work(**item)
        except (requests.RequestException, LookupError) as error:
            print(work.__name__, repr(error), flush=True)
    time.sleep(0.2)
