"""Three servers and two nodes, each a machine of sandbox.py, and a desk that has their switch.

All commands run at the desk. It has no other link, so nothing leaves these namespaces.
"""

import json
import os
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from sandbox import NEIGHBOUR, Failure, Machine, instance, wait_for

NETWORK = NEIGHBOUR.rpartition(".")[0]
# For each wait. Only a failing run takes that long, so it suits a busy machine.
PATIENCE_SECONDS = 300

Object = dict[str, Any]


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise Failure(f"{what}: found {found!r}, expected {expected!r}")


def eventually(what: str, read: Callable[[], object], expected: object = True) -> None:
    """Waits until `read` returns `expected`. A command that fails meanwhile is tried again."""
    last: object = None

    def matches() -> bool:
        nonlocal last
        try:
            last = read()
        except Failure as failure:
            last = failure
        return last == expected

    try:
        wait_for(what, matches, PATIENCE_SECONDS)
    except Failure as failure:
        raise Failure(f"{failure}: found {last!r}, expected {expected!r}") from None


class Desk(Machine):
    def connect(self) -> None:
        self.run("ip", "link", "add", "switch", "up", "address", "02:00:00:00:77:fe", "type", "bridge")
        self.run("ip", "address", "add", f"{NEIGHBOUR}/24", "dev", "switch")


class Host(Machine):
    """A server or a node."""

    def __init__(self, desk: Desk, hostname: str, number: int) -> None:
        super().__init__(desk.logs, hostname)
        self.desk = desk
        self.address = f"{NETWORK}.{number}"
        self.url = f"https://{self.address}:6443"
        self.data = self.home / "data"
        self.kubeconfig = self.data / "admin.kubeconfig"
        self.hardware_address = f"02:00:00:00:77:{number:02x}"
        self.env["PATH"] = desk.env["PATH"]

    def connect(self) -> None:
        near = f"uplink address {self.hardware_address} netns {self.pid}"
        link = f"ip link add {near} type veth peer name {self.hostname} netns {self.desk.pid}"
        subprocess.run(link.split(), env=self.env, check=True)
        self.desk.run("ip", "link", "set", "dev", self.hostname, "master", "switch", "up")
        self.run("sh", "-ec", f"""
            ip address add {self.address}/24 dev uplink; ip link set uplink up; ip route add default via {NEIGHBOUR}""")

    def start_server(self, *join: str) -> None:
        server = ("pontoon", "server", "--data-dir", str(self.data), "--listen", f"{self.address}:6443", *join)
        self.spawn(self.hostname, server, ("pontoon", "--kubeconfig", self.kubeconfig, "get", "namespace", "default"))

    def start_agent(self, server: "Host", token: str) -> None:
        self.cgroups.add(f"pontoon/{instance(self.data)}")
        (self.home / "token").write_text(token)
        agent = ("pontoon", "agent", "--data-dir", self.data, "--runtime", "process", "--node-name", self.hostname)
        ready = ("pontoon", "--kubeconfig", server.kubeconfig, "wait", "--for=condition=Ready", f"node/{self.hostname}")
        self.spawn(self.hostname, (*agent, "--server", server.url, "--token-file", self.home / "token"), ready)


class Cluster:
    def __init__(self, desk: Desk, servers: list[Host], nodes: list[Host]) -> None:
        self.desk, self.servers, self.nodes = desk, servers, nodes

    def start(self) -> None:
        first, *others = self.servers
        first.start_server()
        self.desk.env["KUBECONFIG"] = str(first.kubeconfig)
        for server in others:
            server.start_server("--join", first.url, "--token", self._token("server"))
        for node in self.nodes:
            node.start_agent(first, self._token("agent"))

    def pontoon(self, *words: str | Path) -> str:
        return self.desk.run("pontoon", *words, timeout=3 * PATIENCE_SECONDS).stdout.strip()

    def kubectl(self, namespace: str, *words: str | Path, stdin: str = "") -> str:
        return self.desk.run("kubectl", "-n", namespace, *words, stdin=stdin, timeout=PATIENCE_SECONDS).stdout.strip()

    def get(self, namespace: str, *words: str) -> Object:
        found: Object = json.loads(self.kubectl(namespace, "get", *words, "-o", "json"))
        return found

    def wait_until_healthy(self) -> None:
        eventually("`pontoon why` to find no fault", lambda: bool(self.pontoon("why", "--exit-code")))

    @contextmanager
    def without_leader(self) -> Iterator[None]:
        """Cuts the power of the server that leads, and boots it after the block."""
        eventually("three voters", self._roles, ["leader", "voter", "voter"])
        [url] = (member["api"] for member in self._members() if member["role"] == "leader")
        [leader] = (server for server in self.servers if server.address in url)
        self.desk.env["KUBECONFIG"] = str(next(it for it in self.servers if it is not leader).kubeconfig)
        # Otherwise the kernel would tell the peers that their connections have ended.
        self.desk.run("ip", "link", "delete", "dev", leader.hostname)
        leader.power_off()
        eventually("another leader", lambda: any(it["role"] == "leader" and it["api"] != url for it in self._members()))
        eventually("the nodes to connect to another server", self._enter_a_pod_of_each_node, None)
        yield
        leader.power_on()
        leader.start_server()

    def save_pod_logs(self) -> None:
        """Puts them beside the logs of servers and agents. A node removes them with their pod."""
        for node in self.nodes:
            # Unlike `glob`, `walk` passes over a directory that goes meanwhile.
            for directory, _, names in os.walk(node.home / "log/pods"):
                for log in (Path(directory, name) for name in names):
                    with suppress(FileNotFoundError):
                        shutil.copy(log, self.desk.logs / "_".join(log.parts[-3:]))

    def save_evidence(self) -> None:
        self.save_pod_logs()
        commands = {
            "why.txt": "pontoon why",
            "objects.yaml": "kubectl get all,endpoints,pvc,ingress,events --all-namespaces -o yaml",
            "applications.yaml": "kubectl get applications --all-namespaces -o yaml",
        }
        for name, command in commands.items():
            if said := self.desk.run(*command.split(), check=False, timeout=60).stdout:
                (self.desk.logs / name).write_text(said)

    def _enter_a_pod_of_each_node(self) -> None:
        """`kubectl exec` goes through the agent's connection, and fails until the agent has noticed its server's end."""
        pods = self.get("default", "pods", "--all-namespaces", "--field-selector", "status.phase=Running")["items"]
        for pod in {it["spec"]["nodeName"]: it["metadata"] for it in pods}.values():
            self.kubectl(pod["namespace"], "exec", pod["name"], "--", "true")

    def _token(self, role: str) -> str:
        return self.pontoon("cluster", "token", "create", "--role", role)

    def _members(self) -> list[Object]:
        return list(json.loads(self.pontoon("cluster", "status", "-o", "json"))["members"])

    def _roles(self) -> list[str]:
        return sorted(member["role"] for member in self._members())


@contextmanager
def running_cluster(program: Path, kubectl: Path, logs: Path) -> Iterator[Cluster]:
    with ExitStack() as stack:
        desk = stack.enter_context(Desk(logs, "desk"))
        for name, path in (("pontoon", program), ("kubectl", kubectl)):
            (desk.home / "bin" / name).symlink_to(path.resolve(strict=True))
        servers = [stack.enter_context(Host(desk, f"s{number}", 100 + number)) for number in (1, 2, 3)]
        nodes = [stack.enter_context(Host(desk, f"n{number}", number)) for number in (1, 2)]
        cluster = Cluster(desk, servers, nodes)
        cluster.start()
        stack.callback(cluster.save_evidence)
        yield cluster
