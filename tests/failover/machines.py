"""Debian machines with systemd under QEMU, in a network namespace of their own. Needs root.

Each machine is a node at 10.77.0.1 and up. The first three also have a server at 10.77.0.101 and up. It shares the machine's
power and network faults, but runs beside QEMU: emulated servers on a busy host miss their heartbeats.
With fewer than three machines, the only server runs inside m1.

  machines.py up [COUNT]          boots m1, m2 and m3, or COUNT machines, and makes a cluster
  machines.py run COMMAND...      runs beside them at 10.77.0.254, with KUBECONFIG and `pontoon`
  machines.py on m1 SCRIPT        runs on a machine
  machines.py off|boot m1         cuts its power, or starts it
  machines.py freeze|thaw m1      stops its processor, or lets it go on
  machines.py unplug|plug m1      takes its network away, or gives it back
  machines.py down                ends all, and removes their files

PONTOON_BIN names the program. TARGET has what `make guest target/fresh/disk` builds. KERNEL is 6.1 or 6.12, and CPUS is
the number of each machine's processors.
"""

import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TypeVar

HERE = Path(__file__).resolve().parent
TARGET = Path(os.environ.get("TARGET", HERE / "../../target")).resolve()
PROGRAM = Path(os.environ.get("PONTOON_BIN", TARGET / "release/pontoon")).resolve()
FILES = TARGET / "failover"
KERNEL = os.environ.get("KERNEL", "6.1")
NAMESPACE = "pontoon-failover"
OUTSIDE = "10.77.0.254"
SERVERS = 3
API_PORT = 6443
PATIENCE_SECONDS = 600

T = TypeVar("T")


class CommandError(Exception):
    """A command has failed. The message has its output."""


def run(*command: str | Path, given: str = "") -> str:
    done = subprocess.run(command, capture_output=True, text=True, input=given, check=False)
    if done.returncode:
        raise CommandError(f"{' '.join(map(str, command))}: {done.stdout}{done.stderr}")
    return done.stdout


def wait_for(what: str, attempt: Callable[[], T | None], seconds: float = PATIENCE_SECONDS) -> T:
    deadline, last = time.monotonic() + seconds, ""
    while time.monotonic() < deadline:
        try:
            if found := attempt():
                return found
        except (OSError, CommandError) as error:
            last = str(error)
        time.sleep(1)
    raise TimeoutError(f"gave up on {what}: {last}")


@dataclass(frozen=True)
class Process:
    """A program that outlives this one. Its arguments name the directory of its pid file."""

    file: Path

    def pid(self) -> int | None:
        try:
            pid = int(self.file.read_text())
            return pid if str(self.file.parent) in Path(f"/proc/{pid}/cmdline").read_text() else None
        except (FileNotFoundError, ProcessLookupError):
            return None


@dataclass(frozen=True)
class Machine:
    name: str

    @property
    def number(self) -> int:
        return int(self.name.removeprefix("m"))

    @property
    def address(self) -> str:
        return f"10.77.0.{self.number}"

    @property
    def directory(self) -> Path:
        return FILES / self.name

    @property
    def server_address(self) -> str:
        return f"10.77.0.{100 + self.number}"

    @property
    def links(self) -> list[str]:
        return [self.name, f"{self.name}-server"]

    @property
    def server_namespace(self) -> str:
        return f"{NAMESPACE}-{self.name}"

    @property
    def has_server(self) -> bool:
        """Whether one runs beside QEMU."""
        return (self.directory / "server").exists()

    @property
    def released(self) -> Path:
        """A link to the older program, until the machine is upgraded."""
        return self.directory / "released"

    def pids(self) -> list[int]:
        return [pid for name in ("qemu.pid", "server.pid") if (pid := Process(self.directory / name).pid())]

    def shell(self, script: str) -> str:
        with socket.create_connection((self.address, 23), timeout=5) as link:
            link.settimeout(PATIENCE_SECONDS)
            link.sendall(f"({script}\n) </dev/null 2>&1; printf '\\n%s' $?; exit\n".encode())
            output, _, code = link.makefile(errors="replace").read().rpartition("\n")
        if code != "0":
            raise CommandError(f"{self.name}: {script}: {output}")
        return output

    def create(self, released: Path | None = None, shared: Path | None = None) -> None:
        """The machine has the directory `shared` as /mnt/shared."""
        self.directory.mkdir()
        if released:
            self.released.symlink_to(released)
        self.pack_files(shared)
        run("cp", "--sparse=always", TARGET / "fresh/disk", self.directory)
        run("ip", "tuntap", "add", self.name, "mode", "tap")
        run("ip", "netns", "add", self.server_namespace)
        run("ip", "link", "add", self.links[1], "type", "veth", "peer", "name", "eth0", "netns", self.server_namespace)
        for step in ("link set lo up", "link set eth0 up", f"address add {self.server_address}/24 dev eth0"):
            run("ip", "-n", self.server_namespace, *step.split())

    def boot(self, bad_sector: int | None = None) -> None:
        if self.pids():
            raise CommandError(f"{self.name} runs already")
        self.plug()
        if self.has_server:
            self.start_server()
        self.start_guest(bad_sector)

    def start_server(self, *join: str) -> None:
        program = self.released.resolve() if self.released.exists() else PROGRAM
        command = ["nsenter", f"--net=/run/netns/{self.server_namespace}", str(program), "server", *join]
        command += [f"--data-dir={self.directory}/server", f"--listen={self.server_address}:{API_PORT}"]
        with (self.directory / "server.log").open("a") as log:
            server = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        (self.directory / "server.pid").write_text(str(server.pid))

    def stop(self, file: str, number: signal.Signals = signal.SIGKILL) -> None:
        """Ends the process of a pid file."""
        process = Process(self.directory / file)
        if pid := process.pid():
            os.kill(pid, number)
        wait_for(f"the end of {process.file}", lambda: not process.pid())

    def start_guest(self, bad_sector: int | None = None) -> None:
        disk, kernels = f"{self.directory}/disk", TARGET / "fresh"
        if bad_sector is not None:
            rule = f'[inject-error]\nevent = "read_aio"\niotype = "read"\nerrno = "5"\nsector = "{bad_sector}"\n'
            (self.directory / "errors").write_text(rule)
            disk = f"blkdebug:{self.directory}/errors:{disk}"
        kernel_flags = (
            "root=/dev/vda rw console=ttyS0 quiet norandmaps nokaslr mitigations=off cryptomgr.notests no_timer_check "
            f"tsc=reliable init_on_alloc=0 net.ifnames=0 systemd.machine_id={self.number:032x} fsck.mode=skip noresume "
            "systemd.default_timeout_start_sec=1h systemd.getty_auto=0 systemd.mask=getty.target"
        )
        run(
            TARGET / "guest/qemu",
            *("-nodefaults", "-no-user-config", "-display", "none", "-daemonize"),
            *("-machine", "q35", "-accel", "tcg", "-cpu", "qemu64,+rdrand", "-m", "1280", "-smp", os.environ.get("CPUS", "1")),
            *("-kernel", kernels / f"kernel-{KERNEL}", "-initrd", kernels / f"initramfs-{KERNEL}", "-append", kernel_flags),
            *("-drive", f"file={disk},format=raw,if=virtio,cache=unsafe"),
            *("-drive", f"file={self.directory}/files.disk,format=raw,if=virtio,readonly=on"),
            *("-netdev", f"tap,id=link,ifname={self.name},script=no,downscript=no"),
            *("-device", f"virtio-net-pci,netdev=link,romfile=,mac=02:00:00:00:77:{self.number:02x}"),
            *("-serial", f"file:{self.directory}/console", "-serial", f"file:{self.directory}/setup"),
            *("-pidfile", self.directory / "qemu.pid"),
        )

    def pack_files(self, shared: Path | None = None) -> None:
        files = self.directory / "files"
        shutil.copytree(HERE / "../../deploy", files / "deploy", dirs_exist_ok=True)
        shutil.copy(PROGRAM, files / "pontoon")
        if self.released.exists():
            shutil.copy(self.released, files)
        if shared:
            run("cp", "--archive", shared, files / "shared")
        shutil.copy(HERE / "inside.sh", files)
        (files / "identity").write_text(f"{self.name} {self.address} {OUTSIDE}\n")
        run("mke2fs", "-qF", "-t", "ext4", "-d", files, self.directory / "files.disk", "2G")
        shutil.rmtree(files)

    def send(self, number: signal.Signals) -> None:
        for pid in self.pids():
            os.kill(pid, number)

    def off(self) -> None:
        # Otherwise the host's kernel would tell the server's peers.
        self.unplug()
        self.kill()

    def kill(self) -> None:
        self.send(signal.SIGKILL)
        wait_for(f"the end of {self.name}", lambda: not self.pids())

    def freeze(self) -> None:
        self.send(signal.SIGSTOP)

    def thaw(self) -> None:
        self.send(signal.SIGCONT)

    def plug(self) -> None:
        for link in self.links:
            run("ip", "link", "set", link, "master", "switch", "up")

    def unplug(self) -> None:
        for link in self.links:
            run("ip", "link", "set", link, "nomaster")

    def wait_for_shell(self) -> None:
        wait_for(f"the boot of {self.name}", lambda: self.shell("hostname"))

    def serves_api(self) -> bool:
        with socket.socket() as link:
            link.settimeout(0.5)
            return link.connect_ex((self.server_address if self.has_server else self.address, API_PORT)) == 0


def machines() -> list[Machine]:
    return [Machine(directory.name) for directory in sorted(FILES.glob("m[0-9]*"))]


def pontoon(*words: str | Path, given: str = "") -> str:
    """Runs a command through a server that is up."""
    for machine in machines():
        config = machine.directory / "kubeconfig"
        if machine.pids() and config.exists() and machine.serves_api():
            return run("timeout", str(2 * PATIENCE_SECONDS), "pontoon", f"--kubeconfig={config}", *words, given=given)
    raise CommandError("no server is up")


def enter() -> None:
    """Runs this program again in the machines' network, unless it is there."""
    path = Path("/run/netns", NAMESPACE)
    if not path.exists():
        run("ip", "netns", "add", NAMESPACE)
    if not path.samefile("/proc/self/ns/net"):
        os.execvp("nsenter", ["nsenter", f"--net={path}", sys.executable, "-B", *sys.argv])
    os.environ |= {"KUBECONFIG": str(FILES / "kubeconfig"), "PATH": f"{FILES}/bin:{os.environ['PATH']}:/usr/sbin", "HOME": str(FILES)}


def token(role: str) -> str:
    return wait_for("a token", partial(pontoon, "cluster", "token", "create", "--role", role)).strip()


def first_url() -> str:
    first = Machine("m1")
    return f"https://{first.server_address if first.has_server else first.address}:{API_PORT}"


def keep_kubeconfig(machine: Machine, text: str) -> None:
    for directory in (FILES, machine.directory):
        (directory / "kubeconfig").write_text(text)


def join_servers(servers: list[Machine]) -> None:
    """The first makes the cluster, unless its data directory has one."""
    for machine in servers:
        machine.plug()
        machine.start_server(*(["--join", first_url(), "--token", token("server")] if machine.number > 1 else []))
        keep_kubeconfig(machine, wait_for("a kubeconfig", (machine.directory / "server/admin.kubeconfig").read_text))


def join_nodes(nodes: list[Machine]) -> None:
    for machine in nodes:
        machine.wait_for_shell()
        settings = f"PONTOON_SERVER={first_url()} PONTOON_TOKEN={token('agent')}"
        machine.shell(f"printf '%s\\n' {settings} >/etc/pontoon/agent.env; {enable('agent')}; sync")
    for machine in nodes:
        wait_for(machine.name, partial(pontoon, "wait", "--for=condition=Ready", f"node/{machine.name}"))


def enable(role: str) -> str:
    """`systemctl enable` would reload systemd, which takes long under emulation."""
    return f"ln -s ../pontoon-{role}.service /etc/systemd/system/multi-user.target.wants; systemctl start pontoon-{role}"


def up(count: int = SERVERS, released: Path | None = None, shared: Path | None = None) -> list[Machine]:
    """With fewer than three machines, the only server runs inside m1."""
    (FILES / "bin").mkdir(parents=True)
    (FILES / "bin/pontoon").symlink_to(released or PROGRAM)
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", "switch", "up", "address", "02:00:00:00:77:fe", "type", "bridge")
    run("ip", "address", "add", f"{OUTSIDE}/24", "dev", "switch")
    nodes = [Machine(f"m{number + 1}") for number in range(count)]
    for machine in nodes:
        machine.create(released, shared)
        machine.boot()
    if count >= SERVERS:
        join_servers(nodes[:SERVERS])
    else:
        for machine in nodes:
            machine.wait_for_shell()
            # The updater, which reboots a machine, takes no link for the program.
            machine.shell("cp --remove-destination /mnt/pontoon /usr/local/bin")
        # As `cluster init` does, which would reload systemd.
        nodes[0].shell("mkdir -p /var/lib/pontoon; touch /var/lib/pontoon/init")
        nodes[0].shell(f"echo 'advertise: {nodes[0].address}' >>/etc/pontoon/server.yaml; {enable('server')}")
        keep_kubeconfig(nodes[0], wait_for("a kubeconfig", partial(nodes[0].shell, "cat /var/lib/pontoon/admin.kubeconfig")))
    join_nodes(nodes)
    return nodes


def clear() -> None:
    """Leaves only the empty network."""
    for machine in machines():
        machine.kill()
        # A namespace takes its links along only later.
        for link in machine.links:
            run("ip", "link", "delete", link)
        run("ip", "netns", "delete", machine.server_namespace)
    if FILES.exists():
        run("ip", "link", "delete", "switch")
        shutil.rmtree(FILES)


def down() -> None:
    clear()
    run("ip", "netns", "delete", NAMESPACE)


def main() -> None:
    enter()
    match sys.argv[1:]:
        case ["up", *count]:
            up(int(count[0]) if count else SERVERS)
        case ["run", program, *arguments]:
            os.execvp(program, [program, *arguments])
        case ["on", name, script]:
            print(Machine(name).shell(script), end="")
        case ["off" | "boot" | "freeze" | "thaw" | "unplug" | "plug" as verb, name]:
            getattr(Machine(name), verb)()
        case ["down"]:
            down()
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    try:
        main()
    except (OSError, CommandError) as failure:
        sys.exit(str(failure))
