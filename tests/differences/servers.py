"""A kube-apiserver and a Pontoon server on loopback, each without nodes."""

import base64
import contextlib
import http.client
import json
import ssl
import subprocess
import time
from collections.abc import Iterator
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

    def __init__(self, port: int, context: ssl.SSLContext, headers: dict[str, str]) -> None:
        self.connection = http.client.HTTPSConnection("127.0.0.1", port, context=context, timeout=60)
        self.headers = headers

    def ask(self, method: str, path: str, body: Any = None) -> tuple[int, Any]:
        kind = "application/json-patch+json" if method == "PATCH" else "application/json"
        text = None if body is None else json.dumps(body, separators=(",", ":"))
        self.connection.request(method, path, text, {"Content-Type": kind, **self.headers})
        try:
            answer = self.connection.getresponse()
        except http.client.RemoteDisconnected:
            return 0, {"message": "the server closed the connection"}
        content = answer.read()
        is_json = "json" in answer.getheader("Content-Type", "")
        return answer.status, json.loads(content) if is_json else {"message": content.decode()}

    def is_ready(self) -> bool:
        try:
            return self.ask("GET", "/readyz")[0] == 200
        except OSError:
            self.connection.close()
            return False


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


def wait(process: subprocess.Popen[bytes], log: Path, is_done: Any) -> None:
    deadline = time.monotonic() + 180
    while not is_done():
        if process.poll() is not None or time.monotonic() > deadline:
            raise SystemExit(f"{log.stem} did not start:\n{log.read_text()[-2000:]}")
        time.sleep(0.2)


@contextlib.contextmanager
def kubernetes(program: Path, home: Path) -> Iterator[Server]:
    key, tokens, log = home / "accounts.key", home / "tokens.csv", home / "kube-apiserver.log"
    subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, capture_output=True)
    tokens.write_text("admin,admin,admin,system:masters\n")
    known = subprocess.run([program, "--help"], capture_output=True, text=True, check=True).stdout
    gates = ",".join(f"{gate}=true" for gate in GATES.split() if f"{gate}=true|false" in known)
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
            f"--feature-gates={gates}",
        ) as process,
    ):
        server = Server(7443, unverified(), {"Authorization": "Bearer admin"})
        wait(process, log, server.is_ready)
        yield server


@contextlib.contextmanager
def pontoon(program: Path, home: Path) -> Iterator[Server]:
    data, log, identity = home / "pontoon", home / "pontoon.log", home / "admin.pem"
    flags = ["--data-dir", str(data), "--listen", "127.0.0.1:6443", "--service-cidr", SERVICES]
    with running(log, program, "server", *flags) as process:
        kubeconfig = data / "admin.kubeconfig"
        wait(process, log, kubeconfig.exists)
        user = yaml.safe_load(kubeconfig.read_text())["users"][0]["user"]
        parts = (user["client-certificate-data"], user["client-key-data"])
        identity.write_bytes(b"\n".join(map(base64.b64decode, parts)))
        context = unverified()
        context.load_cert_chain(identity)
        server = Server(6443, context, {})
        wait(process, log, server.is_ready)
        yield server
