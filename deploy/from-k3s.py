#!/usr/bin/env python3
"""Turns the objects of a k3s cluster into a manifest for Pontoon. See docs/getting-started/from-k3s.md.

Reads `kubectl get -o json` from standard input, and writes the manifest to standard output. Notes go
to standard error. It connects to nothing and changes no file.
"""
import argparse, json, os, re, shlex, sys

# Each cluster makes these for itself.
OWN_KINDS = set("""Node CSINode Event Lease IPAddress ServiceCIDR ControllerRevision VolumeAttachment
    CertificateSigningRequest FlowSchema PriorityLevelConfiguration CSIStorageCapacity""".split())
OWN_NAMES = {
    "Namespace": "kube-(system|public|node-lease)",
    "ConfigMap": r"kube-root-ca\.crt",
    "PriorityClass": "system-.*",
}
OWN_LABELS = {"kubernetes.io/bootstrapping", "kube-aggregator.kubernetes.io/automanaged"}
# Their owners make them again. Other owned objects may hold data, such as a generated password.
REMADE_KINDS = {"Pod", "ReplicaSet", "Job", "EndpointSlice"}
# The files in the manifests of k3s. Files that users put beside them have other names.
K3S_ADDONS = set("""ccm coredns local-storage rolebindings runtimes traefik aggregated-metrics-reader
    auth-delegator auth-reader metrics-apiservice metrics-server-deployment metrics-server-service
    resource-reader""".split())
K3S_GROUPS = {"k3s.cattle.io", "helm.cattle.io", "traefik.io", "hub.traefik.io", "traefik.containo.us"}
REPLACED_CONTROLLERS = ("traefik.io/", "k8s.io/ingress-nginx")
LOCAL_PATH = "rancher.io/local-path"
STALE_ANNOTATIONS = re.compile(
    r"pv\.kubernetes\.io/(bind-completed|bound-by-controller)|deployment\.kubernetes\.io/revision"
    r"|volume\.(beta\.)?kubernetes\.io/|objectset\.rio\.cattle\.io/|kubectl\.kubernetes\.io/last-applied"
)
# A large manifest is applied in several parts, so what is needed comes first, and webhooks last.
FIRST = """Namespace CustomResourceDefinition PriorityClass StorageClass PersistentVolume
    PersistentVolumeClaim NetworkPolicy ServiceAccount Secret ConfigMap Service""".split()


def at(value, *path):
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value or {}


def place(item):
    return item["metadata"].get("namespace", ""), item["metadata"]["name"]


def note(item, text):
    print(f"{item['kind']} {'/'.join(filter(None, place(item)))}: {text}", file=sys.stderr)


def is_automatic(item, selecting):
    """Whether k3s or a controller made it, so that nobody will miss it."""
    kind, metadata = item["kind"], item["metadata"]
    annotations = at(metadata, "annotations")
    if kind in ("StorageClass", "GatewayClass", "IngressClass"):
        return False
    if kind == "CustomResourceDefinition":
        return item["spec"]["group"] in K3S_GROUPS
    return (
        kind in OWN_KINDS
        or re.fullmatch(OWN_NAMES.get(kind, ""), metadata["name"])
        or OWN_LABELS & at(metadata, "labels").keys()
        or item["apiVersion"].startswith("k3s.cattle.io/")
        or annotations.get("objectset.rio.cattle.io/owner-name") in K3S_ADDONS
        and annotations.get("objectset.rio.cattle.io/owner-namespace") == "kube-system"
        or annotations.get("meta.helm.sh/release-name") in ("traefik", "traefik-crd")
        and annotations.get("meta.helm.sh/release-namespace") == "kube-system"
        or (kind in REMADE_KINDS and metadata.get("ownerReferences"))
        or (kind in ("Service", "Endpoints", "EndpointSlice") and place(item) == ("default", "kubernetes"))
        or (kind == "Endpoints" and place(item) in selecting)
    )


def reason_to_leave(item):
    if place(item)[0] in ("kube-system", "kube-public", "kube-node-lease"):
        return "it is in a namespace of the system"
    if item["apiVersion"].split("/")[0] in K3S_GROUPS:
        return "only k3s or Traefik understands it"
    if "deletionTimestamp" in item["metadata"]:
        return "it is being deleted"
    if any(owner["kind"] == "Pod" for owner in at(item, "metadata", "ownerReferences")):
        return "it ends with its pod"
    if item["kind"] == "Job" or (item["kind"] == "Pod" and item["spec"].get("restartPolicy") != "Always"):
        return "it would run a second time"


def move_volume(item, directory):
    spec, annotations = item["spec"], at(item, "metadata", "annotations")
    # k3s must still find its data if you go back.
    spec["persistentVolumeReclaimPolicy"] = "Retain"
    # With the old uid, a released volume stays released, and no claim of the same name gets it.
    if at(item, "status", "phase") == "Bound":
        spec["claimRef"] = {key: spec["claimRef"][key] for key in ("namespace", "name")}
    if annotations.get("pv.kubernetes.io/provisioned-by") != LOCAL_PATH:
        return note(item, "its data stays where it is; the nodes need its path or its driver")
    del annotations["pv.kubernetes.io/provisioned-by"]
    old = (spec.pop("hostPath", None) or spec.pop("local"))["path"]
    new = os.path.join(directory, os.path.basename(old))
    terms = at(spec, "nodeAffinity", "required", "nodeSelectorTerms")
    # With either form a pod waits for a missing directory, and never starts with an empty one.
    spec.update({"local": {"path": new}} if terms else {"hostPath": {"path": new, "type": "Directory"}})
    node = terms[0]["matchExpressions"][0]["values"][0] if terms else "one node"
    commands = ["mkdir", "-p", "-m", "700", directory], ["cp", "-aT", old, f"{new}.part"], ["mv", "-T", f"{new}.part", new]
    note(item, f"on {node} run: {' && '.join(map(shlex.join, commands))}")


def convert(item, directory):
    kind, metadata, spec = item["kind"], item["metadata"], at(item, "spec")
    if kind == "PersistentVolume":
        move_volume(item, directory)
    elif kind == "StorageClass" and item["provisioner"] == LOCAL_PATH:
        item.update(provisioner="local.pontoon", parameters={"enforceSize": "false"})
    elif kind in ("IngressClass", "GatewayClass"):
        field = "controller" if kind == "IngressClass" else "controllerName"
        if spec[field].startswith(REPLACED_CONTROLLERS):
            item["spec"] = {field: "gateway.pontoon/controller"}
    elif kind == "Service" and spec.get("clusterIP") != "None":
        for field in ("clusterIP", "clusterIPs", "ipFamilies"):
            spec.pop(field, None)
    elif kind == "Pod":
        for field in ("nodeName", "ephemeralContainers"):
            spec.pop(field, None)
    elif kind == "Secret" and item.get("type") == "kubernetes.io/service-account-token":
        item.pop("data", None)
        metadata["annotations"].pop("kubernetes.io/service-account.uid", None)
        note(item, "it gets a new token")
    if metadata.get("ownerReferences"):
        note(item, "it is kept without its owner")
    item.pop("status", None)
    item["metadata"] = {key: metadata[key] for key in ("namespace", "name", "labels") if key in metadata}
    annotations = at(metadata, "annotations").items()
    item["metadata"]["annotations"] = {key: text for key, text in annotations if not STALE_ANNOTATIONS.match(key)}
    return item


def order(item):
    kind = item["kind"]
    return FIRST.index(kind) if kind in FIRST else len(FIRST) + kind.endswith("WebhookConfiguration")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--volumes", default="/srv/volumes", type=os.path.abspath, metavar="DIRECTORY",
                        help="where nodes keep the copies of volumes (default: %(default)s)")
    directory = parser.parse_args().volumes
    try:
        items = json.load(sys.stdin)["items"]
    except (ValueError, KeyError, TypeError):
        sys.exit("standard input is not a list from `kubectl get -o json`")
    selecting = {place(item) for item in items if item["kind"] == "Service" and at(item, "spec", "selector")}
    kept = []
    for item in items:
        if is_automatic(item, selecting):
            continue
        if reason := reason_to_leave(item):
            note(item, f"left out: {reason}")
        else:
            kept.append(convert(item, directory))
    json.dump({"apiVersion": "v1", "kind": "List", "items": sorted(kept, key=order)}, sys.stdout, indent=1)


main()
