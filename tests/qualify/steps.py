"""The steps of `make qualify`, and what the manual says of each that has passed."""

import re
from dataclasses import dataclass

BENCHMARKS = "benchmarks"
# Targets of make, each with the steps that need it. It is made beside the steps before those, which mostly wait.
BUILDS = {
    "qualify-drivers": ("upgrades", "chaos-backups", "chaos-mirror", "install"),
    "qualify-simulator": ("seeded-bugs", "sim"),
}
# Parts of the names of the groups of `make bench`.
HEADLINES = (
    "etcd-3 etcd-million etcd-failover kubernetes drain start footprint gateway scale console-overview runtimes volume"
)


class NoEvidenceError(Exception):
    """A step has exited with 0, but its output does not say what it did."""


@dataclass(frozen=True)
class Count:
    """A number in a step's output: the sum of the pattern's group over all lines, or else the number of lines."""

    pattern: str
    what: str

    def of(self, log: str) -> str:
        pattern = re.compile(self.pattern, re.MULTILINE)
        total = sum(int(found[1]) if pattern.groups else 1 for found in pattern.finditer(log))
        if total == 0:
            raise NoEvidenceError(f"its output names no {self.what}")
        return f"{total:,} {self.what}"


@dataclass(frozen=True)
class Step:
    """`suite` is one of tests/suites/suites.toml. `title` links to a section of docs/contributing/testing.md."""

    name: str
    title: str
    suite: str
    arguments: str
    counts: tuple[Count, ...]

    def evidence(self, log: str) -> str:
        return ", ".join(count.of(log) for count in self.counts)


def plan(times: int, first_seed: int, dist: str) -> list[Step]:
    """The shortest run injects each kind of fault once. `times` multiplies faults, seeds and rounds."""
    servers = (
        Count(r"^ *[\d.]+\.\.[\d.]+ .*\(next write after ", "faults"),
        Count(r"^\S+ +(\d+) operations, p50", "operations"),
    )
    return [
        Step(
            "chaos", "[five servers under faults](#real-servers-under-faults)", "chaos",
            f"--servers 5 --rounds {times}", servers,
        ),
        Step(
            "power-cuts", "[power cuts of three servers](#real-servers-under-faults)", "chaos",
            f"--servers 3 --seconds {120 * times} --dense --faults power-cut,power-cut-all", servers,
        ),
        Step(
            "chaos-nodes", "[nodes and their disks under faults](#real-nodes-under-faults)", "chaos-nodes",
            f"--seconds {300 * times}",
            (
                Count(r"^(\d+) faults, \d+ requests", "faults of machines"),
                Count(r"^\d+ faults, (\d+) requests", "requests"),
                Count(r": (\d+) writes were synced", "synced writes to failing disks"),
            ),
        ),
        Step(
            "chaos-year", "[years on three machines](#years-on-three-machines)", "chaos-year",
            "--steps each" if times == 1 else f"--steps {40 * times}",
            (Count(r"^ *\d+  day ", "steps"), Count(r" requests, (\d+) rows and ", "rows kept")),
        ),
        Step(
            "upgrades", "[upgrades from 0.3.0 and back](#upgrades)", "upgrades", f"--rounds {3 * times}",
            (Count(r"round \d+ of \d+$", "rounds under load"),),
        ),
        Step(
            "chaos-backups", "[backups under faults](#backups-under-faults)", "chaos-backups",
            f"--backups {10 * times}",
            (Count(r"^\| all \| \d+ \| \d+ \| (\d+) ", "backups restored and verified"),),
        ),
        Step(
            "chaos-mirror", "[a replicated volume under faults](#replicated-volumes-under-faults)", "chaos-mirror",
            "--copies 3" if times == 1 else f"--faults {50 * times}",
            (
                Count(r"^(\d+) faults and \d+ repeats", "faults"),
                Count(r"; (\d+) acknowledged writes", "acknowledged writes"),
                Count(r"^Found the bug ", "seeded bugs found"),
            ),
        ),
        Step(
            "install", "[install, reboot, upgrade and removal](#installation)", "install", f"--dist {dist}",
            (Count(r"^passed: third boot", "versions of Debian"),),
        ),
        Step(
            "seeded-bugs", "[known bugs in the simulation](#simulation)", "seeded-bugs", "",
            (Count(r"^[a-z-]+: seed Some", "seeded bugs found"),),
        ),
        Step(
            "sim", "[simulation](#simulation)", "sim", f"--seeds {300 * times} --from {first_seed}",
            (Count(r"^(\d+) seeds in ", "new seeds"), Count(r"^(\d+) operations: ", "operations")),
        ),
    ]
