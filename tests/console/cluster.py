"""`pontoon dev` in the directory of $KUBECONFIG, and objects to put into it."""

import json
import os
import re
import signal
import subprocess
import threading
import time
from http.server import ThreadingHTTPServer
from pathlib import Path

DATA = Path(os.environ["KUBECONFIG"]).parent
PATIENCE = 90


def until(probe, seen=lambda: ""):
    """The first true answer of `probe`."""
    deadline = time.monotonic() + PATIENCE
    while not (answer := probe()):
        assert time.monotonic() < deadline, f"not within {PATIENCE} s: {seen()}"
        time.sleep(0.1)
    return answer


class Program:
    """A `pontoon` that serves a console."""

    def __init__(self, *words):
        self.words, self.log = words, DATA.parent / f"{words[0]}.log"
        self.start()

    def start(self):
        with self.log.open("w") as log:
            self.process = subprocess.Popen(["pontoon", *self.words], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        until(self.links, self.log.read_text)

    def links(self):
        assert self.process.poll() is None, self.log.read_text()
        return re.findall(r"(?i)console:? +(http\S+)\s", self.log.read_text())

    def stop(self, how=signal.SIGTERM):
        self.process.send_signal(how)
        self.process.wait(PATIENCE)


def start(*settings):
    assert not run("route", program="ip"), "run this in a new network namespace"
    # Chromium drops its requests when the machine gets a new address, such as that of a pod's link.
    if (mode := Path("/proc/sys/net/ipv6/conf/default/addr_gen_mode")).exists():
        mode.write_text("1")
    dev = Program("dev", "--node-name=node-1", f"--data-dir={DATA}", *settings)
    until(lambda: " Ready " in run("get nodes"))
    return dev


def serve(handler, port=0):
    """Runs a web server until the tests end, and gives its address."""
    handler.log_message = lambda *_: None
    server = ThreadingHTTPServer(("127.0.0.1", port), handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"127.0.0.1:{server.server_port}"


def run(words, *more, text="", program="pontoon"):
    done = subprocess.run([program, *words.split(), *more], input=text, capture_output=True, text=True)
    assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout.strip()


def get(words):
    """None if there is no such object."""
    return json.loads(run(f"get {words} --ignore-not-found -o json") or "null")


def apply(*objects):
    run("apply -f -", text=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))


def pods(app, count):
    """The names of a Deployment's pods, once there are so many and all run."""

    def running():
        found = (get(f"pods -l app={app}") or {}).get("items", [])
        stay = all(it["status"]["phase"] == "Running" and "deletionTimestamp" not in it["metadata"] for it in found)
        return stay and len(found) == count and [it["metadata"]["name"] for it in found]

    return until(running, lambda: run("get pods"))


def manifest(kind, name, version="v1", metadata=(), **fields):
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name, **dict(metadata)}, **fields}


def pod_spec(script="exec sleep 1000", spec=(), **container):
    container = {"name": "main", "image": "host", "command": ["sh", "-c", script], **container}
    return {"terminationGracePeriodSeconds": 0, "containers": [container], **dict(spec)}


def deployment(name, *script, replicas=1, metadata=(), **more):
    template = {"metadata": {"labels": {"app": name}}, "spec": pod_spec(*script, **more)}
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    return manifest("Deployment", name, "apps/v1", metadata, spec=spec)


def service(name, app=None, target=8080):
    return manifest("Service", name, spec={"selector": {"app": app or name}, "ports": [{"port": 80, "targetPort": target}]})


def ingress(name, path="/"):
    backend = {"service": {"name": name, "port": {"number": 80}}}
    paths = [{"path": path, "pathType": "ImplementationSpecific", "backend": backend}]
    return manifest("Ingress", name, "networking.k8s.io/v1", spec={"rules": [{"host": f"{name}.test", "http": {"paths": paths}}]})


def claim(name, **spec):
    return manifest(
        "PersistentVolumeClaim", name, spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "64Mi"}}, **spec}
    )


def mounting(name):
    """The arguments of `deployment` for a claim at /data."""
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]
    return {"spec": {"volumes": volumes}, "volumeMounts": [{"name": "data", "mountPath": "/data"}]}


def cron_job(name):
    job = {"spec": {"template": {"spec": pod_spec("echo figures", {"restartPolicy": "Never"})}}}
    return manifest("CronJob", name, "batch/v1", spec={"schedule": "@yearly", "suspend": True, "jobTemplate": job})


def define_boats(column):
    """A custom kind, whose list shows `spec.value` under this heading."""
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
        "additionalPrinterColumns": [{"name": column, "type": "string", "jsonPath": ".spec.value"}],
    }
    spec = {"group": "example.test", "scope": "Namespaced", "names": {"kind": "Boat", "plural": "boats"}, "versions": [version]}
    apply(manifest("CustomResourceDefinition", "boats.example.test", "apiextensions.k8s.io/v1", spec=spec))
    run("wait --for=condition=Established crd/boats.example.test")


def boat(name, value, **fields):
    return manifest("Boat", name, "example.test/v1", spec={"value": value}, **fields)
