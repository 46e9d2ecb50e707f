"""A simulated machine that runs Docker, Pontoon or both. It needs root.

The machine sees the host's files, but has its own processes, mounts and /run. Its only link leads
to a neighbour that forwards nothing. Its processes end with this program, even after SIGKILL.
"""

import json
import os
import shlex
import shutil
import subprocess
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Self, TypeVar

ADDRESS = "192.168.77.1"
NEIGHBOUR = "192.168.77.254"
NODE = "node"
NAMESPACES = ("--net", "--pid", "--mount", "--uts", "--ipc")
CGROUPS = Path("/sys/fs/cgroup")

T = TypeVar("T")
Output = subprocess.CompletedProcess[str]


class Failure(Exception):
    """A command failed, or a condition was not met in time."""


def wait_for(what: str, condition: Callable[[], T | None], seconds: float = 120) -> T:
    """Returns the first true value of `condition`."""
    deadline, pause = time.monotonic() + seconds, 0.05
    while not (value := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"waited {seconds:g} s for {what}")
        time.sleep(pause)
        pause = min(pause * 1.5, 1)
    return value


class Namespaces:
    """Namespaces whose first process ends when its input closes."""

    def __init__(self, hostname: str) -> None:
        init = """read -r pid _ </proc/self/stat; mount -t proc proc /proc; hostname "$0"
            mount -t tmpfs -o mode=755 run /run; ip link set lo up
            cat /proc/sys/kernel/random/uuid >/run/boot_id; mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
            echo $pid; cat; exit"""
        self.process = subprocess.Popen(
            ["unshare", *NAMESPACES, "--fork", "bash", "-ec", init, hostname],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True,
        )
        assert self.process.stdout
        self.pid: str = self.process.stdout.readline().strip()
        if not self.pid:
            raise Failure("namespaces cannot be made; run as root")

    def end(self) -> None:
        self.process.communicate()


class Machine:
    """A context manager. `home` survives reboots, and `logs` also the end."""

    def __init__(self, logs: Path, hostname: str = NODE) -> None:
        self.hostname = hostname
        self.logs = logs.resolve()
        self.logs.mkdir(parents=True, exist_ok=True)
        # Short, because the path of a socket has at most 108 bytes.
        self.home = Path(tempfile.mkdtemp(prefix="compose-", dir="/var/tmp"))
        self.home.chmod(0o755)
        for name in ("bin", "kubelet", "log", "user"):
            (self.home / name).mkdir()
        (self.home / "resolv.conf").write_text(f"nameserver {NEIGHBOUR}\n")
        # Nothing else is inherited: DOCKER_HOST or KUBECONFIG would lead out of the machine.
        self.env = {"PATH": f"{self.home}/bin:{os.environ['PATH']}:/usr/sbin:/sbin", "HOME": f"{self.home}/user"}
        self.engines: list[Engine] = []
        self.cgroups: set[str] = set()
        self._namespaces: dict[str, Namespaces] = {}
        self._daemons: dict[str, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        try:
            self.power_on()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.power_off()
        shutil.rmtree(self.home)

    def run(
        self, *argv: str | Path, cwd: Path | None = None, env: Mapping[str, str] | None = None,
        stdin: str = "", timeout: float = 300, check: bool = True, outside: bool = False,
    ) -> Output:
        """Runs a command on the machine, or with `outside` on its neighbour."""
        done = subprocess.run(
            [*self._enter("neighbour" if outside else NODE, cwd), "timeout", "-vk5", str(timeout), *argv],
            env={**self.env, **(env or {})}, input=stdin, capture_output=True, text=True, errors="replace", check=False,
        )
        if check and done.returncode:
            said = (done.stdout + done.stderr).strip()[-2000:]
            raise Failure(f"{shlex.join(map(str, argv))} exited with {done.returncode}: {said}")
        return done

    def spawn(self, name: str, argv: Sequence[str | Path], ready: Sequence[str | Path]) -> None:
        """Starts a daemon, and waits until the command `ready` succeeds."""
        path = self.logs / f"{name}.log"
        with path.open("ab") as log:
            daemon = self._daemons[name] = subprocess.Popen(
                [*self._enter(NODE, None), "sh", "-c", 'echo $$ >"$0"; exec "$@"', f"/run/sandbox-{name}", *argv],
                env=self.env, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
            )

        def is_ready() -> bool:
            if daemon.poll() is not None:
                raise Failure(f"{name} has ended; see {path}")
            return self.run(*ready, check=False).returncode == 0

        wait_for(f"{name}; see {path}", is_ready, 180)

    def end(self, name: str, signal: str) -> None:
        """Signals a daemon, and waits for its end."""
        self.run("bash", "-c", f"kill -{signal} $(</run/sandbox-{name})")
        wait_for(f"the end of {name}", lambda: self._daemons[name].poll() is not None, 180)

    def reboot(self, orderly: bool = True) -> None:
        """Without `orderly`, all processes are killed. The page cache survives that."""
        engines = list(self.engines)
        if orderly:
            for engine in reversed(engines):
                engine.stop()
        self.power_off()
        self.power_on()
        for engine in engines:
            engine.start()

    @property
    def pid(self) -> str:
        """Its first process, by which `ip` finds its network namespace."""
        return self._namespaces[NODE].pid

    def connect(self) -> None:
        """Makes its network, at each boot. A machine of a larger network overrides this."""
        neighbour = self._namespaces["neighbour"] = Namespaces("neighbour")
        link = f"ip link add uplink netns {self.pid} type veth peer name downlink netns {neighbour.pid}"
        subprocess.run(link.split(), env=self.env, check=True)
        self.run("sh", "-ec", f"ip address add {NEIGHBOUR}/24 dev downlink; ip link set downlink up", outside=True)
        self.run("sh", "-ec", f"""
            ip address add {ADDRESS}/24 dev uplink; ip link set uplink up; ip route add default via {NEIGHBOUR}""")

    def power_on(self) -> None:
        self._namespaces[NODE] = Namespaces(self.hostname)
        self.connect()
        self.run("sh", "-ec", """
            mkdir -p /var/lib/kubelet; mount --bind kubelet /var/lib/kubelet; mount --bind log /var/log
            [ -e /etc/resolv.conf ] || install -D /dev/null "$(readlink -m /etc/resolv.conf)"
            mount --bind resolv.conf /etc/resolv.conf; mount --make-rshared /""")

    def power_off(self) -> None:
        """The kernel ends all its processes with SIGKILL."""
        while self._namespaces:
            self._namespaces.popitem()[1].end()
        while self._daemons:
            self._daemons.popitem()[1].wait()
        self.engines.clear()
        for name in self.cgroups:
            for root in {it.resolve() for it in (CGROUPS / name, *CGROUPS.glob(f"*/{name}"))}:
                for directory, _, _ in os.walk(root, topdown=False):
                    os.rmdir(directory)

    def _enter(self, name: str, cwd: Path | None) -> list[str]:
        directory = (cwd or self.home).resolve()
        return ["nsenter", "--target", self._namespaces[name].pid, *NAMESPACES, "env", f"--chdir={directory}"]


class Engine(ABC):
    """What runs compose files on a machine."""

    def __init__(self, machine: Machine, name: str, *compose_command: str | Path) -> None:
        self.machine = machine
        self.name = name
        self.compose_command = compose_command

    @abstractmethod
    def start(self) -> None:
        """Returns when it can run containers."""

    @abstractmethod
    def stop(self) -> None:
        """Stops it and its containers, as a shutdown does."""

    @abstractmethod
    def load(self, archive: Path) -> None:
        """Loads the images of an archive in the format of `docker save`."""

    def compose(
        self, *args: str | Path, cwd: Path, env: Mapping[str, str] | None = None, check: bool = True, timeout: float = 300
    ) -> Output:
        return self.machine.run(*self.compose_command, *args, cwd=cwd, env=env, check=check, timeout=timeout)


class Docker(Engine):
    def __init__(self, machine: Machine, compose_program: Path, flags: Sequence[str] = ()) -> None:
        super().__init__(machine, "docker", compose_program.resolve())
        self.flags = flags

    def start(self) -> None:
        home = self.machine.home
        settings = {
            "data-root": f"{home}/docker",
            "exec-opts": ["native.cgroupdriver=cgroupfs"],
            "cgroup-parent": f"/{home.name}",
            "default-address-pools": [{"base": "172.20.0.0/16", "size": 24}],
        }
        (home / "daemon.json").write_text(json.dumps(settings))
        self.machine.cgroups.add(home.name)
        ping = ("curl", "--fail", "--unix-socket", "/run/docker.sock", "http://docker/_ping")
        self.machine.spawn("dockerd", ("dockerd", "--config-file", "daemon.json", *self.flags), ping)
        self.machine.engines.append(self)

    def stop(self) -> None:
        self.machine.end("dockerd", "TERM")
        self.machine.engines.remove(self)

    def load(self, archive: Path) -> None:
        self.machine.run("docker", "load", "--input", archive.resolve(), timeout=900)


class Pontoon(Engine):
    """One server and one node."""

    def __init__(
        self, machine: Machine, program: Path, server_flags: Sequence[str] = (), agent_flags: Sequence[str] = ()
    ) -> None:
        super().__init__(machine, "pontoon", "pontoon", "compose")
        self.server_flags, self.agent_flags = server_flags, agent_flags
        self.server_dir, self.agent_dir = machine.home / "server", machine.home / "agent"
        link = machine.home / "bin/pontoon"
        link.unlink(missing_ok=True)
        link.symlink_to(program.resolve(strict=True))
        machine.env["KUBECONFIG"] = f"{self.server_dir}/admin.kubeconfig"
        machine.cgroups.add(f"pontoon/{instance(self.agent_dir)}")

    def start(self) -> None:
        self.start_server()
        self.start_agent()

    def start_server(self) -> None:
        server = ("pontoon", "server", "--data-dir", self.server_dir, "--listen", f"{ADDRESS}:6443")
        ready = ("sh", "-c", 'test -s "$KUBECONFIG" && pontoon get namespace default')
        self.machine.spawn("server", (*server, *self.server_flags), ready)

    def start_agent(self) -> None:
        token = self.machine.home / "token"
        if not token.exists():
            token.write_text(self.machine.run("pontoon", "cluster", "token", "create", "--role", "agent").stdout)
        agent = (
            "pontoon", "agent", "--server", f"https://{ADDRESS}:6443", "--token-file", token,
            "--node-name", NODE, "--runtime", "process", "--data-dir", self.agent_dir,
        )
        ready = ("pontoon", "wait", "--for=condition=Ready", f"node/{NODE}", "--timeout=5s")
        self.machine.spawn("agent", (*agent, *self.agent_flags), ready)
        self.machine.engines.append(self)

    def stop(self) -> None:
        self.machine.end("agent", "PWR")
        self.machine.end("server", "TERM")
        self.machine.engines.remove(self)

    def load(self, archive: Path) -> None:
        self.machine.run("pontoon", "image", "load", archive.resolve(), timeout=900)


def instance(data_dir: Path) -> str:
    """The name of an agent's cgroup, as `instance` in crates/pontoon/src/node.rs makes it."""
    digest = 0xCBF29CE484222325
    for byte in bytes(data_dir):
        digest = (digest ^ byte) * 0x100000001B3 % 2**64
    return f"{digest >> 32:08x}"
