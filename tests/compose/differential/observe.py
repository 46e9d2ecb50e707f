"""Takes a case through its phases under one engine, and records what it shows.

Containers report their starts and ends to a journal on the neighbour. So a case needs no mount for
that, which would change how Pontoon updates it. A phase has settled when `ps` agrees with the journal.
"""

import json
import shlex
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import busybox
from case import Case
from sandbox import ADDRESS, Engine, Failure, wait_for

PROBES = Path(__file__).with_name("probes.sh").read_text()
PHASES = {
    "up": "up",
    "edit": "up",
    "crash": "crash",
    "down": "compose down",
    "again": "up",
    "end": "compose down --volumes --remove-orphans",
}
EVERY_CASE = {"variables": "variables", "user": "status 'Uid|Gid'; id -G | xargs -n1 | sort -n"}
# The end of a container may kill the `exec` that caused it. The journal shows whether it worked.
COMMANDS = """
up() { compose up -d "$@" >&2; }
crash() { compose exec -T app killall -USR1 serve >&2 || true; }
"""
# A failing probe is repeated this long, because names and ports follow a start with a delay.
PROBE_SECONDS = 20
# Three restarts with Kubernetes' back-off, on a busy machine.
PHASE_SECONDS = 150


@dataclass
class Record:
    # By `PHASE/PROBE`.
    seen: dict[str, str] = field(default_factory=dict)
    errors: list[str] = field(default_factory=list)


def prepare(engine: Engine) -> None:
    """Loads the images, and starts the journal."""
    machine = engine.machine
    engine.load(busybox.write_archive(machine.home / "images.tar", busybox.TAGS))
    busybox.write_archive(machine.home / "newer.tar", busybox.NEWER_TAGS)
    report = machine.home / "journal/cgi-bin/report"
    report.parent.mkdir(parents=True)
    report.write_text('#!/bin/sh\necho "${QUERY_STRING#*/}" >>"../${QUERY_STRING%%/*}"\n' + busybox.CGI)
    report.chmod(0o755)
    machine.run("busybox", "httpd", "-p", busybox.JOURNAL, "-h", "journal", outside=True)


class Trial:
    def __init__(self, engine: Engine, case: Case) -> None:
        self.engine, self.machine, self.case = engine, engine.machine, case
        self.directory = self.machine.home / "projects" / case.name
        self.journal = self.machine.home / "journal" / case.name
        self.log = self.machine.logs / f"{case.name}.log"
        self.record = Record()
        self.phase = ""
        self.containers: list[dict[str, str]] = []
        self.events: list[list[str]] = []
        load = "docker load --input" if engine.name == "docker" else "pontoon image load"
        compose = shlex.join(map(str, engine.compose_command))
        self.commands = f'{COMMANDS}compose() {{ {compose} "$@"; }}\nload() {{ {load} {self.machine.home}/"$1" >&2; }}\n'

    def run(self) -> Record:
        self.log.write_text("")
        self.journal.touch()
        try:
            self.play_all()
        except Failure as failure:
            self.record.errors.append(f"{self.phase}: {failure}")
            why = f"pontoon why -n {self.case.name}; " if self.engine.name == "pontoon" else ""
            with suppress(Failure):
                self.shell(f"set +e; compose logs; {why}{self.case.commands.get('end', PHASES['end'])}")
        return self.record

    def play_all(self) -> None:
        for phase, usual in PHASES.items():
            self.phase = phase
            self.play(self.case.commands.get(phase, usual))

    def play(self, command: str) -> None:
        if self.phase in ("up", "edit"):
            self.write_files()
        earlier = len(self.events)
        seen = {"output": " ".join(self.shell(command).split()) or "none"}
        try:
            wait_for("the containers to settle", self.has_settled, PHASE_SECONDS)
        except Failure as failure:
            raise Failure(f"{failure}; ps: {self.states()}; journal: {self.events}") from failure
        seen["states"] = self.states()
        for service in {it[0] for it in self.events}:
            events = [event for name, event in self.events[earlier:] if name == service]
            # Replicas start and stop in any order.
            if sum(it["Service"] == service for it in self.containers) > 1:
                events.sort()
            seen[f"starts of {service}"] = " ".join(events) or "none"
        if self.running()["app"]:
            seen |= self.probe("inside", EVERY_CASE | self.case.inside)
        elif self.phase in ("up", "edit", "again"):
            raise Failure(f"app does not run: {self.states()}")
        if self.phase not in ("down", "end"):
            seen |= self.probe("machine", self.case.machine) | self.probe("outside", self.case.outside)
        self.record.seen |= {f"{self.phase}/{name}": value for name, value in sorted(seen.items())}

    def write_files(self) -> None:
        for name, text in self.case.texts(is_edited=self.phase == "edit").items():
            path = self.directory / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)

    def has_settled(self) -> bool:
        events = self.read_journal()
        if self.phase == "crash" and ["app", "crash"] not in events:
            return False
        listed = self.engine.compose("ps", "--all", "--format", "json", cwd=self.directory).stdout
        self.containers, self.events = [json.loads(it) for it in listed.splitlines()], self.read_journal()
        alive: Counter[str] = Counter()
        for service, event in events:
            alive[service] += {"start": 1, "ran": 0}.get(event, -1)
        return (
            events == self.events
            and alive == self.running()
            and all(it["State"] == "exited" or (it["State"] == "running" and it["Health"] != "starting") for it in self.containers)
        )

    def read_journal(self) -> list[list[str]]:
        return [line.split("=") for line in self.journal.read_text().splitlines()]

    def running(self) -> Counter[str]:
        services = (it["Service"] for it in self.containers if it["State"] == "running")
        return Counter(it for it in services if it not in self.case.offline)

    def states(self) -> str:
        words = (
            f"{it['Service']} {it['State']} {it['ExitCode' if it['State'] == 'exited' else 'Health']}".strip()
            for it in self.containers
        )
        return ", ".join(sorted(words)) or "none"

    def probe(self, place: str, probes: dict[str, str]) -> dict[str, str]:
        """Runs all probes of a place in one shell. One that fails or prints nothing is an error."""
        seen: dict[str, str] = {}
        errors: dict[str, str] = {}

        def attempt() -> bool:
            names = [it for it in probes if it not in seen]
            script = "set +e\n" + "".join(f"(set -e; {probes[it]}\n) 2>&1; printf '\\0%s\\0' $?\n" for it in names)
            if place == "inside":
                script = f"compose exec -T app sh -c {shlex.quote(self.preamble() + script)}"
            try:
                parts = self.shell(script, outside=place == "outside").split("\0")
            except Failure as failure:
                errors.update(dict.fromkeys(names, str(failure)))
                return False
            for name, output, code in zip(names, parts[::2], parts[1::2], strict=False):
                if code == "0" and output.strip():
                    seen[name] = output.strip()
                else:
                    errors[name] = f"exited with {code}, and printed {output!r}"
            return len(seen) == len(probes)

        try:
            wait_for("the probes", lambda: not probes or attempt(), PROBE_SECONDS)
        except Failure:
            self.record.errors += [f"{self.phase}/{it}: {errors.get(it, 'no answer')}" for it in probes if it not in seen]
        return seen

    def preamble(self) -> str:
        return f"set -o pipefail; PHASE={self.phase} MACHINE={ADDRESS}\n{PROBES}"

    def shell(self, script: str, outside: bool = False) -> str:
        done = self.machine.run(
            "bash", "-ec", self.preamble() + self.commands + script,
            # BuildKit needs the plugin buildx, which Debian 12 lacks.
            env={"DOCKER_BUILDKIT": "0"}, cwd=self.directory, timeout=PHASE_SECONDS, check=False, outside=outside,
        )
        with self.log.open("a") as log:
            log.write(f"== {self.phase}\n{done.stderr}{done.stdout}".replace("\0", "\n"))
        if done.returncode:
            raise Failure(f"exited with {done.returncode}: {done.stderr.strip()[-600:]}")
        return done.stdout
