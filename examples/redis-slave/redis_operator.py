"""Keeps a Deployment for each RedisSlave. Start it with `kopf run -A redis_operator.py`."""
import kopf
from kubernetes import client


def deployment(name, spec):
    labels = {"redis-slave": name}
    container = {
        "name": "redis",
        "image": "host" if spec["version"] == "host" else f"redis:{spec['version']}",
        "command": ["redis-server", "--replicaof", spec["wait-for-service"], "6379",
                    "--protected-mode", "no", "--dir", "/data"],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        "readinessProbe": {"tcpSocket": {"port": 6379}, "periodSeconds": 1},
    }
    pod = {"containers": [container], "volumes": [{"name": "data", "emptyDir": {}}]}
    return {
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": name, "labels": labels},
        "spec": {"replicas": spec["replicas"], "selector": {"matchLabels": labels},
                 "template": {"metadata": {"labels": labels}, "spec": pod}},
    }


def is_ready(namespace, service):
    slices = client.DiscoveryV1Api().list_namespaced_endpoint_slice(
        namespace, label_selector=f"kubernetes.io/service-name={service}")
    return any(one.conditions.ready for found in slices.items for one in found.endpoints or [])


@kopf.on.startup()
def configure(settings, **_):
    # The schema has no place for kopf's own notes in the status.
    settings.persistence.progress_storage = kopf.AnnotationsProgressStorage()


@kopf.on.resume("redis-slaves")
@kopf.on.create("redis-slaves")
@kopf.on.update("redis-slaves")
def reconcile(name, namespace, spec, patch, **_):
    if not is_ready(namespace, spec["wait-for-service"]):
        patch.status["phase"] = "Waiting"
        raise kopf.TemporaryError(f"service {spec['wait-for-service']} is not ready", delay=1)
    wanted = deployment(name, spec)
    # The cluster deletes the Deployment with its owner.
    kopf.append_owner_reference(wanted)
    client.AppsV1Api().patch_namespaced_deployment(
        name, namespace, wanted, field_manager="redis-operator", force=True,
        _content_type="application/apply-patch+yaml")
    patch.status["phase"] = "Running"


@kopf.on.event("apps", "deployments", labels={"redis-slave": kopf.PRESENT})
def count(type, name, namespace, status, **_):
    if type != "DELETED":
        client.CustomObjectsApi().patch_namespaced_custom_object_status(
            "example.com", "v1", namespace, "redis-slaves", name,
            {"status": {"ready": status.get("readyReplicas", 0)}})
