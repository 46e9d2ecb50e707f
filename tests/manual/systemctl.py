#!/usr/bin/python3 -IS
"""Stands in for systemd on a simulated machine. It runs the installed units, with their drop-ins.

It knows ExecStart, Environment, EnvironmentFile, User, StateDirectory and RestartSec. It starts no
dependencies, and sets up no sandbox. A unit's output goes to /var/log/units.
"""

import argparse
import os
import shlex
import shutil
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

UNITS = Path("/usr/local/lib/systemd/system")
LOCAL = Path("/etc/systemd/system")
# `systemctl is-active` exits with this for a unit that does not run.
INACTIVE = 3


def assignments(*files: Path) -> list[tuple[str, str]]:
    lines = (line for file in files for line in file.read_text().splitlines() if not line.startswith("#"))
    return [(key, value) for key, equals, value in (line.partition("=") for line in lines) if equals]


class Unit:
    def __init__(self, name: str) -> None:
        self.name = name.removesuffix(".service")
        self.file = UNITS / f"{self.name}.service"
        self.link = LOCAL / "multi-user.target.wants" / self.file.name
        # These files have the pids of the unit's process, and of the one that restarts it.
        self.main, self.supervisor = (Path(f"/run/systemd/{self.name}.{role}") for role in ("main", "supervisor"))

    def start(self) -> None:
        if self.supervisor.exists():
            return
        process_started, tell = os.pipe()
        if pid := os.fork():
            self.supervisor.write_text(str(pid))
            os.close(tell)
            os.read(process_started, 1)
            return
        os.setsid()
        log = os.open(f"/var/log/units/{self.name}.log", os.O_WRONLY | os.O_CREAT | os.O_APPEND)
        for stream in (0, 1, 2):
            os.dup2(log, stream)
        while True:
            process, pause = self._spawn()
            self.main.write_text(str(process.pid))
            with suppress(BrokenPipeError):
                os.write(tell, b"!")
            process.wait()
            self.main.unlink()
            time.sleep(pause)

    def stop(self) -> None:
        signal_process(self.supervisor, signal.SIGKILL)
        signal_process(self.main, signal.SIGTERM)
        while self.is_active():
            time.sleep(0.05)
        self.supervisor.unlink(missing_ok=True)
        self.main.unlink(missing_ok=True)

    def is_active(self) -> bool:
        return signal_process(self.main, 0)

    def _spawn(self) -> tuple["subprocess.Popen[bytes]", float]:
        """Returns the unit's process, and the seconds before its restart."""
        lines = assignments(self.file, *sorted(LOCAL.glob(f"{self.file.name}.d/*.conf")))
        settings, environment = dict(lines), {"PATH": "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
        for key, value in lines:
            if key == "Environment":
                environment.update(word.partition("=")[::2] for word in shlex.split(value))
            elif key == "EnvironmentFile":
                environment.update(assignments(Path(value)))
        user, state = settings.get("User", "root"), Path("/var/lib", settings["StateDirectory"])
        state.mkdir(mode=0o700, exist_ok=True)
        shutil.chown(state, user, user)
        process = subprocess.Popen(
            shlex.split(settings["ExecStart"]), env={**environment, "STATE_DIRECTORY": str(state)},
            stdin=subprocess.DEVNULL, cwd="/", user=user, group=user, extra_groups=[],
        )
        return process, float(settings["RestartSec"])


def signal_process(pid_file: Path, number: int) -> bool:
    try:
        os.kill(int(pid_file.read_text()), number)
    except (FileNotFoundError, ProcessLookupError, ValueError):
        return False
    return True


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("verb", choices=[
        "daemon-reload", "disable", "enable", "is-active", "is-enabled", "kill", "list-unit-files", "reset-failed",
        "restart", "start", "stop",
    ])
    parser.add_argument("units", nargs="*")
    parser.add_argument("--signal", default="TERM")
    parser.add_argument("--kill-who", choices=["main"])
    for flag in ("--now", "--quiet", "--no-legend"):
        parser.add_argument(flag, action="store_true")
    options = parser.parse_intermixed_args()
    verb = options.verb
    for unit in map(Unit, options.units):
        if verb == "enable" and not unit.link.is_symlink():
            unit.link.parent.mkdir(parents=True, exist_ok=True)
            unit.link.symlink_to(unit.file)
        if verb == "disable":
            unit.link.unlink(missing_ok=True)
        if verb in ("stop", "restart") or verb == "disable" and options.now:
            unit.stop()
        if verb in ("start", "restart") or verb == "enable" and options.now:
            unit.start()
        if verb == "kill":
            signal_process(unit.main, signal.Signals[f"SIG{options.signal}"])
        if verb == "list-unit-files" and unit.file.exists():
            print(unit.file.name)
        if verb == "is-active" and not unit.is_active():
            sys.exit(INACTIVE)
        if verb == "is-enabled" and not unit.link.is_symlink():
            sys.exit(1)


if __name__ == "__main__":
    main()
