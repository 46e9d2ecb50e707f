"""Kubernetes' control plane and a Pontoon server on loopback, each without nodes."""

import base64
import contextlib
import http.client
import json
import ssl
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import yaml

SERVICES = "10.96.0.0/16"

# What changes validation, is off in Kubernetes 1.34 and on in 1.36 (pkg/features/kube_features.go).
GATES = """
ContainerRestartRules DeploymentReplicaSetTerminatingReplicas EnvFiles HPAConfigurableTolerance
HostnameOverride ImageVolume MutableCSINodeAllocatableCount RelaxedServiceNameValidation
ResourceHealthStatus StrictIPCIDRValidation
DRAConsumableCapacity DRADeviceBindingConditions DRADeviceTaints DRAExtendedResource DRAPartitionableDevices
"""

# Off in both. Kubernetes then drops fields that Pontoon keeps and checks.
GATES += "ContainerStopSignals CoordinatedLeaderElection HPAScaleToZero MaxUnavailableStatefulSet"


class Server:
    """One connection to an API server, as its administrator."""

    def __init__(self, name: str, port: int, context: ssl.SSLContext, headers: dict[str, str]) -> None:
        self.name, self.port, self.context = name, port, context
        self.connection = self.connect()
        self.headers = {"User-Agent": "differences", **headers}

    def connect(self) -> http.client.HTTPSConnection:
        return http.client.HTTPSConnection("127.0.0.1", self.port, context=self.context, timeout=60)

    def ask(self, method: str, path: str, body: Any = None, accept: str = "application/json") -> tuple[int, Any]:
        """A PATCH is a JSON patch if its body is a list, and else a merge patch."""
        kind = "application/json"
        if method == "PATCH":
            kind = "application/json-patch+json" if isinstance(body, list) else "application/merge-patch+json"
        text = None if body is None else json.dumps(body, separators=(",", ":"))
        self.connection.request(method, path, text, {"Content-Type": kind, "Accept": accept, **self.headers})
        try:
            answer = self.connection.getresponse()
        except http.client.RemoteDisconnected:
            return 0, {"message": "the server closed the connection"}
        content = answer.read()
        return answer.status, json.loads(content) if content.startswith(b"{") else {"message": content.decode()}

    def require(self, method: str, path: str, body: Any = None) -> Any:
        """The answer to a request that must succeed, or find its object there already."""
        code, answer = self.ask(method, path, body)
        if code >= 300 and answer.get("reason") != "AlreadyExists":
            raise SystemExit(f"{self.name} refuses {method} {path}: {answer['message']}")
        return answer

    @contextlib.contextmanager
    def watch(self, path: str) -> Iterator[Iterator[Any]]:
        """The events of a list from now on. Its path has a query."""
        version = self.require("GET", path)["metadata"]["resourceVersion"]
        with contextlib.closing(self.connect()) as connection:
            connection.request("GET", f"{path}&watch=true&resourceVersion={version}", headers=self.headers)
            yield map(json.loads, connection.getresponse())

    def resource(self, api_version: str, kind: str) -> dict[str, Any]:
        """What discovery says of a kind."""
        resources = self.require("GET", root(api_version))["resources"]
        return dict(next(it for it in resources if it["kind"] == kind and "/" not in it["name"]))

    def collection(self, api_version: str, kind: str, namespace: str) -> str:
        resource = self.resource(api_version, kind)
        return f"{root(api_version)}{f'/namespaces/{namespace}' if resource['namespaced'] else ''}/{resource['name']}"

    def is_ready(self) -> bool:
        try:
            return self.ask("GET", "/readyz")[0] == 200
        except OSError:
            self.connection.close()
            return False


def root(api_version: str) -> str:
    return "/api/v1" if api_version == "v1" else f"/apis/{api_version}"


def unverified() -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


@contextlib.contextmanager
def running(log: Path, *command: str | Path) -> Iterator[subprocess.Popen[bytes]]:
    with log.open("wb") as output, subprocess.Popen(command, stdout=output, stderr=output) as process:
        try:
            yield process
        finally:
            process.kill()


def wait(process: subprocess.Popen[bytes], log: Path, is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 180
    while not is_done():
        if process.poll() is not None or time.monotonic() > deadline:
            raise SystemExit(f"{log.stem} did not start:\n{log.read_text()[-2000:]}")
        time.sleep(0.2)


def feature_gates(program: Path) -> str:
    known = subprocess.run([program, "--help"], capture_output=True, text=True, check=True).stdout
    return "--feature-gates=" + ",".join(f"{gate}=true" for gate in GATES.split() if f"{gate}=true|false" in known)


@contextlib.contextmanager
def kubernetes(program: Path, home: Path, with_controllers: bool) -> Iterator[Server]:
    key, tokens, log = home / "accounts.key", home / "tokens.csv", home / "kube-apiserver.log"
    subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
    tokens.write_text("admin,admin,admin,system:masters\n")
    with (
        running(home / "etcd.log", "etcd", "--data-dir", home / "etcd"),
        running(
            log,
            program,
            "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=127.0.0.1",
            "--advertise-address=192.0.2.1",
            "--secure-port=7443",
            f"--cert-dir={home}",
            f"--token-auth-file={tokens}",
            "--authorization-mode=RBAC",
            "--allow-privileged",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            f"--service-cluster-ip-range={SERVICES}",
            "--runtime-config=coordination.k8s.io/v1beta1=true",
            # It brings a controller, which writes the status of each FlowSchema.
            f"--enable-priority-and-fairness={with_controllers}",
            feature_gates(program),
        ) as process,
    ):
        server = Server("Kubernetes", 7443, unverified(), {"Authorization": "Bearer admin"})
        wait(process, log, server.is_ready)
        yield server


@contextlib.contextmanager
def pontoon(program: Path, home: Path) -> Iterator[Server]:
    data, log, identity = home / "pontoon", home / "pontoon.log", home / "admin.pem"
    flags = ["--data-dir", str(data), "--listen", "127.0.0.1:6443", "--service-cidr", SERVICES]
    flags += ["--node-grace-seconds", "1h"]
    with running(log, program, "server", *flags) as process:
        kubeconfig = data / "admin.kubeconfig"
        wait(process, log, kubeconfig.exists)
        user = yaml.safe_load(kubeconfig.read_text())["users"][0]["user"]
        parts = (user["client-certificate-data"], user["client-key-data"])
        identity.write_bytes(b"\n".join(map(base64.b64decode, parts)))
        context = unverified()
        context.load_cert_chain(identity)
        server = Server("Pontoon", 6443, context, {})
        wait(process, log, server.is_ready)
        yield server


@contextlib.contextmanager
def controller_manager(program: Path, home: Path) -> Iterator[None]:
    """The controllers of the server that `kubernetes` has started in `home`."""
    kubeconfig, log = home / "controllers.kubeconfig", home / "kube-controller-manager.log"
    cluster = {"server": "https://127.0.0.1:7443", "insecure-skip-tls-verify": True}
    settings = {
        "clusters": [{"name": "only", "cluster": cluster}],
        "users": [{"name": "only", "user": {"token": "admin"}}],
        "contexts": [{"name": "only", "context": {"cluster": "only", "user": "only"}}],
        "current-context": "only",
    }
    kubeconfig.write_text(json.dumps(settings))
    with running(
        log,
        program,
        f"--kubeconfig={kubeconfig}",
        "--leader-elect=false",
        "--secure-port=0",
        "--kube-api-qps=500",
        "--kube-api-burst=500",
        "--node-monitor-grace-period=1h",
        f"--root-ca-file={home / 'apiserver.crt'}",
        f"--service-account-private-key-file={home / 'accounts.key'}",
        feature_gates(program),
    ) as process:
        server = Server("Kubernetes", 7443, unverified(), {"Authorization": "Bearer admin"})
        wait(process, log, lambda: server.ask("GET", "/api/v1/namespaces/default/serviceaccounts/default")[0] == 200)
        yield


@contextlib.contextmanager
def both(kube_apiserver: Path, program: Path, with_controllers: bool) -> Iterator[list[Server]]:
    """Kubernetes, then Pontoon. kube-controller-manager is looked for beside kube-apiserver."""
    with contextlib.ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        theirs = stack.enter_context(kubernetes(kube_apiserver, home, with_controllers))
        pair = [theirs, stack.enter_context(pontoon(program, home))]
        if with_controllers:
            stack.enter_context(controller_manager(kube_apiserver.with_name("kube-controller-manager"), home))
        yield pair
