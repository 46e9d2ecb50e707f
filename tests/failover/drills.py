"""drills.py [DRILL...]: plays faults and maintenance against PostgreSQL on a replicated volume, in the machines of machines.py.

A client commits throughout. After each drill all its confirmed rows must be there, and agree with their index. After a failure
the machines stay, and the next run goes on with them. A power cut loses a machine's page cache, but nothing that has
reached its virtual disk.

PONTOON_OLD_BIN names the released program, and RCLONE one that serves S3.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from database import USR, Customer, deploy, in_pod, sql, start_time
from machines import (
    FILES,
    KERNEL,
    OUTSIDE,
    PROGRAM,
    SERVERS,
    Machine,
    clear,
    down,
    enter,
    join_nodes,
    join_servers,
    machines,
    pontoon,
    run,
    up,
    wait_for,
)
from replicas import Volume, shop, wait_until_whole

# Far above what emulation needs, and below the five minutes after which a silent node's pods are evicted.
FAILOVER_SECONDS = 240
VOLUMES = "/var/lib/pontoon-agent/agent/volumes"


@dataclass(frozen=True)
class Scene:
    customer: Customer
    primary: Machine
    secondaries: list[Machine]

    def wait_for_failover(self, old: Machine) -> Machine:
        new = wait_for("a failover", lambda: (node := Volume.read().primary) != old.name and node, FAILOVER_SECONDS)
        return Machine(str(new))

    def cut(self, machine: Machine) -> None:
        """Cuts the power, and gives it back when the database has gone on without the machine."""
        machine.off()
        self.customer.wait_for_commits()
        machine.boot()
        machine.wait_for_shell()
        wait_until_whole()


@contextmanager
def without_restart() -> Iterator[None]:
    before = start_time()
    yield
    assert start_time() == before, "PostgreSQL has restarted"


@contextmanager
def backed_up() -> Iterator[list[str]]:
    """Gives the options that name the backup's target."""
    (FILES / "s3/bucket").mkdir(parents=True, exist_ok=True)
    (FILES / "passphrase").write_text("the passphrase of a drill")
    (FILES / "keys").write_text("AWS_ACCESS_KEY_ID=drill\nAWS_SECRET_ACCESS_KEY=drilldrill\n")
    target = [f"s3://bucket/{time.time_ns()}", f"--endpoint=http://{OUTSIDE}:9000", "--region=us-east-1"]
    target += [f"--credentials-file={FILES}/keys", f"--passphrase-file={FILES}/passphrase"]
    command = [os.environ["RCLONE"], "serve", "s3", "--auth-key=drill,drilldrill", f"--addr={OUTSIDE}:9000", str(FILES / "s3")]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as server:
        try:
            wait_for("the target", partial(pontoon, "backup", "target", *target))
            pontoon("backup", "now", "--wait")
            yield target
            pontoon("backup", "target", "--remove")
        finally:
            server.kill()


def write_ballast(mebibytes: int) -> None:
    in_pod(f"busybox dd if=/dev/zero of=/data/ballast bs=1M count={mebibytes} conv=fsync")


def boot_id(machine: Machine) -> str:
    return machine.shell("cat /proc/sys/kernel/random/boot_id")


def upgrade_agent(machine: Machine) -> None:
    """Waits for the new agent's session: a primary without one cannot have a lost replica dropped."""
    version = partial(pontoon, "get", "node", machine.name, "--output=jsonpath={.status.nodeInfo.kubeletVersion}")
    before = version()
    machine.shell("ln -sf /mnt/pontoon /usr/local/bin; sync; systemctl restart pontoon-agent")
    wait_for(f"the new agent of {machine.name}", lambda: version() != before)


def upgrade(scene: Scene) -> None:
    """Servers and agents are upgraded by hand. Then the old mirror processes go, one power cut after the other."""
    with without_restart():
        (FILES / "bin/pontoon").unlink()
        (FILES / "bin/pontoon").symlink_to(PROGRAM)
        for machine in machines():
            machine.released.unlink()
            machine.stop("server.pid", signal.SIGTERM)
            machine.start_server()
            wait_for("the server", partial(run, "pontoon", f"--kubeconfig={machine.directory}/kubeconfig", "get", "nodes"))
        for machine in machines():
            upgrade_agent(machine)
            scene.customer.wait_for_commits()
        scene.cut(scene.secondaries[0])
    scene.cut(scene.primary)
    scene.cut(scene.secondaries[1])


def signals(scene: Scene) -> None:
    """Three programs get signals while they sync, and the legs have the IO scheduler that udev may give them."""
    scene.primary.shell("modprobe mq-deadline; for it in /sys/block/nbd*/pid; do echo mq-deadline >${it%pid}queue/scheduler; done")
    with without_restart():
        said = in_pod("for it in 1 2 3; do ticker /data/ticks$it 15 & done; wait; rm /data/ticks?")
    assert len(re.findall("rounds", said)) == 3, said
    assert "Double reply" not in scene.primary.shell("dmesg")


def outage(scene: Scene) -> None:
    """The switch is away for ten seconds."""
    with without_restart():
        for machine in machines():
            machine.unplug()
        time.sleep(10)
        for machine in machines():
            machine.plug()
        scene.customer.wait_for_commits()
        wait_until_whole()


def memory_pressure(scene: Scene) -> None:
    """The pod writes more than the machines have memory left for."""

    def counted(name: str) -> int:
        return sum(map(int, re.findall(rf"^{name} (\d+)", scene.primary.shell("cat /proc/vmstat"), re.MULTILINE)))

    reclaimed = counted("pgsteal_file")
    nodes = [scene.primary, *scene.secondaries]
    for machine in nodes:
        machine.shell(
            "mkdir -p /hog; mount -t tmpfs -o size=100% hog /hog\n"
            "fallocate -l $(awk '/^MemAvailable/ {print $2 - 160 * 1024}' /proc/meminfo)K /hog/file"
        )
    with without_restart():
        write_ballast(200)
        scene.customer.wait_for_commits()
    assert counted("pgsteal_file") > reclaimed, "the kernel has reclaimed nothing"
    for machine in nodes:
        machine.shell("umount /hog; grep -x 'oom_kill 0' /proc/vmstat")
    in_pod("rm /data/ballast")


def growth(_: Scene) -> None:
    """The PVC grows."""
    with without_restart():
        shop("patch", "pvc", "data", "-p", json.dumps({"spec": {"resources": {"requests": {"storage": "2G"}}}}))
        wait_for("a larger file system", lambda: int(in_pod("busybox stat -f -c %b /data")) * 4096 > 1.8e9)


def second_loss(scene: Scene) -> None:
    """The primary is cut off and returns, and its successor loses power before the volume is whole."""
    write_ballast(24)
    scene.primary.unplug()
    successor = scene.wait_for_failover(scene.primary)
    scene.primary.plug()
    wait_for("a resync", lambda: (volume := Volume.read()).resyncing or volume.is_whole)
    successor.off()
    scene.wait_for_failover(successor)
    scene.customer.wait_for_commits()
    successor.boot()


def dead_agent(scene: Scene) -> None:
    """The primary's agent stays down, and then the database crashes."""
    scene.primary.shell("systemctl stop pontoon-agent; pkill -KILL --oldest --exact postgres")
    scene.wait_for_failover(scene.primary)
    scene.customer.wait_for_commits()
    scene.primary.shell("systemctl start pontoon-agent")


def reboot_without_agent(scene: Scene) -> None:
    """The primary reboots while its agent is down, so systemd finds the array mounted."""
    before = boot_id(scene.primary)
    scene.primary.shell("systemctl stop pontoon-agent; systemd-run --on-active=1 --timer-property=AccuracySec=10ms systemctl reboot")
    wait_for("the reboot", lambda: boot_id(scene.primary) != before, FAILOVER_SECONDS)


def deleted_image(scene: Scene) -> None:
    """Somebody deletes a secondary's image, and then the primary's."""
    image = f"{VOLUMES}/{Volume.read().name}/image/image"
    for machine in (scene.secondaries[0], scene.primary):
        machine.shell(f"rm {image}")
        wait_for("a new image", partial(machine.shell, f"ls {image}"), FAILOVER_SECONDS)
        scene.customer.wait_for_commits()
        wait_until_whole()


def restore_pvc(scene: Scene) -> None:
    """The PVC gets a backup that was made under commits, and its new volume gets replicas."""
    former, earlier = Volume.read().name, scene.customer.rows.copy()
    with backed_up():
        sql("create table later ()")
        shop("restore", "pvc/data", "--yes")
    assert wait_for("PostgreSQL", partial(sql, "select to_regclass('later') is null")) == ["t"], "the former data is still in use"
    scene.customer.rows = earlier
    wait_until_whole()
    pontoon("delete", "pv", former)


def restore_cluster(scene: Scene) -> None:
    """All servers are lost and restored. The replicas keep what was written after the backup, and can switch over."""
    servers = [machine for machine in machines() if machine.has_server]
    with backed_up() as target, without_restart():
        for machine in servers:
            machine.stop("server.pid")
            shutil.rmtree(machine.directory / "server")
        scene.customer.wait_for_commits()
        run("pontoon", "cluster", "restore", "--from", *target, f"--data-dir={servers[0].directory}/server")
        join_servers(servers)
        wait_until_whole()
        scene.customer.wait_for_commits()
    wait_for("a switchover", partial(shop, "volume", "move", "data", "--to", scene.secondaries[0].name, "--yes"))


def bad_sector(scene: Scene) -> None:
    """All machines lose power, and the primary returns with a sector of a file that it cannot read."""
    write_ballast(1)
    home = f"{VOLUMES}/{Volume.read().name}"

    def physical(file: str, block: int) -> int:
        extents = re.findall(r"^ *\d+: *(\d+)\.\. *(\d+): *(\d+)\.\.", scene.primary.shell(f"filefrag -se -b4096 {file}"), re.MULTILINE)
        return next(int(start) + block - int(first) for first, last, start in extents if int(first) <= block <= int(last))

    sector = physical(f"{home}/image/image", physical(f"{home}/mount/data/ballast", 0)) * 8
    for machine in machines():
        machine.off()
    scene.primary.boot(sector)
    for machine in scene.secondaries:
        machine.boot()
    scene.customer.wait_for_commits()

    def has_met_it() -> bool:
        return "I/O error, dev vda" in scene.primary.shell("dmesg")

    # Another node may have taken over, and no repair need have read the sector.
    wait_for("the end of the repair", lambda: has_met_it() or Volume.read().is_whole)
    if not has_met_it():
        shop("volume", "move", "data", "--to", scene.primary.name, "--yes")
    wait_for("the file", partial(in_pod, "busybox cmp -n 1048576 /data/ballast /dev/zero; echo same"))
    assert has_met_it(), "nothing has read the bad sector"
    wait_for("a second copy", lambda: len(Volume.read().current) > 1)
    # The next boot has a sound disk.
    scene.cut(scene.primary)


def rebuild(scene: Scene) -> None:
    """A node is lost for good and deleted. A fourth gets its replica, and can serve it."""
    lost, fourth = scene.secondaries[0], Machine("m4")
    with without_restart():
        fourth.create(shared=USR)
        fourth.boot()
        join_nodes([fourth])
        lost.stop("qemu.pid")
        pontoon("delete", "node", lost.name)
        wait_for("a replica on the fourth node", lambda: fourth.name in Volume.read().current)
    wait_until_whole()
    shop("volume", "move", "data", "--to", fourth.name, "--yes")


def move_away_from_server(scene: Scene) -> Machine:
    other = Machine("m2")
    if scene.primary != other:
        shop("volume", "move", "data", "--to", other.name, "--yes")
        scene.customer.wait_for_commits()
        wait_until_whole()
    return other


def reboot_server(scene: Scene) -> None:
    """`cluster reboot` of the only server's machine, while the database runs on the other."""
    move_away_from_server(scene)
    with without_restart():
        pontoon("cluster", "reboot", "m1", "--detach")
        wait_for("the shutdown", lambda: not Machine("m1").serves_api())
        wait_for("the end of the reboot", partial(pontoon, "cluster", "reboot", "--attach"))


def reboot_primary(scene: Scene) -> None:
    """`cluster reboot` of the primary's machine."""
    primary = move_away_from_server(scene)
    before = boot_id(primary)
    pontoon("cluster", "reboot", primary.name)
    assert boot_id(primary) != before, "the machine has not rebooted"
    assert Volume.read().primary != primary.name, "the volume has not switched over"


def power_cut(scene: Scene) -> None:
    """The primary of two nodes loses power."""
    scene.cut(move_away_from_server(scene))


Drill = Callable[[Scene], None]

# By the number of machines. `upgrade` needs a new cluster, and `rebuild` leaves one without a node.
DRILLS: dict[int, list[Drill]] = {
    SERVERS: [upgrade, signals, outage, memory_pressure, growth, second_loss, dead_agent, reboot_without_agent, deleted_image, restore_pvc, restore_cluster, bad_sector, rebuild],
    2: [reboot_server, reboot_primary, power_cut],
}


def play(drill: Drill) -> None:
    began = time.monotonic()
    wait_until_whole()
    customer, volume = Customer(), Volume.read()
    customer.start()
    customer.wait_for_commits()
    drill(Scene(customer, Machine(str(volume.primary)), [Machine(node) for node in volume.current if node != volume.primary]))
    wait_until_whole()
    pause = customer.check_rows()
    print(f"Linux {KERNEL}, {drill.__name__}: no commit for {pause:.1f} s, all {len(customer.rows)} rows kept, {time.monotonic() - began:.0f} s", flush=True)


def main() -> None:
    known = {drill.__name__: drill for drills in DRILLS.values() for drill in drills}
    names = sys.argv[1:] or list(known)
    if not set(names) <= set(known):
        sys.exit("\n".join([str(__doc__), *(f"  {name:22}{drill.__doc__}" for name, drill in known.items())]))
    enter()
    # Races in the kernel need two processors.
    os.environ.setdefault("CPUS", "2")
    for count, drills in DRILLS.items():
        if chosen := [drill for drill in drills if drill.__name__ in names]:
            if len(machines()) != count:
                clear()
                up(count, Path(os.environ["PONTOON_OLD_BIN"]) if upgrade in chosen else None, USR)
                deploy()
            for drill in chosen:
                play(drill)
            clear()
    down()


if __name__ == "__main__":
    main()
