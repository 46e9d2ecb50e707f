"""Runs tests, and then removes what they left.

usage: sweep.py COMMAND...

A test that is interrupted or runs out of time cannot clean up, and pods outlive their agent by design.
So the command gets a TMPDIR of its own, and its orphans become children of this process. Other runs and
real clusters on the machine are not touched.
"""

import ctypes
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36
SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
CGROUPS = Path("/sys/fs/cgroup")
# tests/harness/engines.sh removes its containers after the test has ended.
GRACE_SECONDS = 5
# A process that waits for a dead disk does not end even by SIGKILL.
KILL_SECONDS = 10


def run(command: list[str], scratch: Path, cgroups: list[Path]) -> int:
    """The command's exit code, as a shell gives it. A signal adds to `cgroups`, since it may end their processes."""
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "cannot adopt orphans")
    child: subprocess.Popen[bytes] | None = None

    def interrupt(number: int, _: object) -> None:
        cgroups.extend(cgroup_directories(descendants()))
        if child is None:
            sys.exit(128 + number)
        # The terminal sends Ctrl-C to the command too.
        if number != signal.SIGINT:
            os.kill(child.pid, number)

    for number in SIGNALS:
        signal.signal(number, interrupt)
    child = subprocess.Popen(command, env={**os.environ, "TMPDIR": str(scratch)})
    while (ended := os.wait())[0] != child.pid:
        pass
    for number in SIGNALS:
        signal.signal(number, signal.SIG_IGN)
    code = child.returncode = os.waitstatus_to_exitcode(ended[1])
    return code if code >= 0 else 128 - code


def read(file: Path) -> str:
    """A file of /proc, which is empty here once its process has ended."""
    try:
        return os.fsdecode(file.read_bytes())
    except (FileNotFoundError, ProcessLookupError):
        return ""


def survivors() -> list[int]:
    """Reaps the descendants that have ended, and lists the others."""
    with suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    return descendants()


def descendants() -> list[int]:
    children: dict[int, list[int]] = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        if parent := re.search(r"^PPid:\t(\d+)", read(Path("/proc", pid, "status")), re.MULTILINE):
            children.setdefault(int(parent[1]), []).append(int(pid))
    family = [os.getpid()]
    for member in family:
        family.extend(children.pop(member, []))
    return family[1:]


def cgroups_of(pid: int) -> set[str]:
    """The cgroups of agents and of tests' runtimes that contain the process."""
    return set(re.findall(r":/((?:[^/\n]+/)*?pontoon[/-][^/\n]+)", read(Path(f"/proc/{pid}/cgroup"))))


def cgroup_directories(pids: list[int]) -> list[Path]:
    """In all hierarchies, the deepest first."""
    groups = {group for pid in pids for group in cgroups_of(pid)} - cgroups_of(os.getpid())
    roots = [hierarchy / group for group in groups for hierarchy in [CGROUPS, *CGROUPS.iterdir()]]
    return [Path(directory) for root in roots for directory, _, _ in os.walk(root, topdown=False)]


def mounts_below(scratch: Path) -> list[str]:
    """The last mounted first."""
    fields = [line.split(" ")[4] for line in read(Path("/proc/self/mountinfo")).split("\n") if line]
    points = [re.sub(r"\\([0-7]{3})", lambda octal: chr(int(octal[1], 8)), field) for field in fields]
    return [point for point in reversed(points) if Path(point).is_relative_to(scratch)]


def loop_devices(scratch: Path) -> list[str]:
    files = Path("/sys/block").glob("loop*/loop/backing_file")
    return [f"/dev/{file.parts[3]}" for file in files if read(file).startswith(f"{scratch}/")]


def attempt(*command: str) -> str:
    """The output of a step that may find nothing to do. `sweep` checks the outcome."""
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def thaw(scratch: Path, cgroups: list[Path]) -> None:
    """A backup freezes pods and their volumes. SIGKILL waits for both."""
    for device in loop_devices(scratch):
        for point in attempt("findmnt", "--first-only", "--noheadings", "--output=TARGET", device).splitlines():
            attempt("fsfreeze", "--unfreeze", point)
    for cgroup in cgroups:
        with suppress(OSError):
            (cgroup / "freezer.state").write_text("THAWED")


def end_processes(scratch: Path, cgroups: list[Path]) -> None:
    deadline = time.monotonic() + GRACE_SECONDS
    cgroups = cgroups + cgroup_directories(descendants())
    while survivors() and time.monotonic() < deadline:
        time.sleep(0.05)
    while (pids := survivors()) and time.monotonic() < deadline + KILL_SECONDS:
        cgroups += cgroup_directories(pids)
        for pid in pids:
            with suppress(ProcessLookupError, PermissionError):
                os.kill(pid, signal.SIGKILL)
        thaw(scratch, cgroups)
        time.sleep(0.05)
    for cgroup in cgroups:
        with suppress(OSError):
            cgroup.rmdir()


def remove_network_namespaces() -> None:
    """Those of tests and campaigns are named after their process."""
    for namespace in Path("/run/netns").glob("pontoon-*"):
        owner = re.match(r"pontoon-(?:test|chaos)-(\d+)-", namespace.name)
        if owner and not Path("/proc", owner[1]).exists():
            attempt("ip", "netns", "delete", namespace.name)


def remove_files(scratch: Path) -> None:
    thaw(scratch, [])
    # Unmounting below a shared bind mount would also unmount at its source.
    for point in mounts_below(scratch):
        attempt("mount", "--no-canonicalize", "--make-rprivate", point)
    for point in mounts_below(scratch):
        attempt("umount", "--no-canonicalize", "--lazy", point)
    for device in loop_devices(scratch):
        attempt("losetup", "--detach", device)
    # A bind mount leads to files that are not ours.
    if not mounts_below(scratch):
        attempt("rm", "-rf", "--one-file-system", str(scratch))


def sweep(scratch: Path, cgroups: list[Path]) -> None:
    end_processes(scratch, cgroups)
    remove_network_namespaces()
    left = sorted(os.listdir(scratch))
    remove_files(scratch)
    if pids := survivors():
        print(f"These processes of the tests do not end: {pids}", file=sys.stderr)
    if scratch.exists():
        print(f"Could not remove {scratch}. Unmount what is below it before you delete it.", file=sys.stderr)
    elif left:
        print(f"Removed what the tests left in TMPDIR: {' '.join(left)}", file=sys.stderr)


def main(command: list[str]) -> int:
    # The name is short, because the path of a socket has at most 107 bytes.
    scratch = Path(tempfile.mkdtemp(prefix="pt")).resolve()
    # Some tests run as another user.
    scratch.chmod(0o1777)
    cgroups: list[Path] = []
    try:
        return run(command, scratch, cgroups)
    except OSError as error:
        print(error, file=sys.stderr)
        return 127
    finally:
        sweep(scratch, cgroups)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]) if sys.argv[1:] else __doc__)
