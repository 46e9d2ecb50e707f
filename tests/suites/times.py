"""The time of each phase of a run, and its slowest tests."""

import json
import os
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass
from pathlib import Path
from xml.etree import ElementTree

SLOWEST_COUNT = 15


@dataclass(frozen=True)
class Entry:
    """A phase or a test. Only a phase has `busy`, the CPU seconds of the whole machine."""

    name: str
    seconds: float
    passed: bool
    busy: float | None = None


class Times:
    """A file of entries, to which the programs of one run add."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def phase(self, name: str, work: Callable[[], bool]) -> bool:
        print(f"\n== {name}", flush=True)
        began, busy, passed = time.monotonic(), busy_seconds(), False
        try:
            passed = work()
        finally:
            self._add([Entry(name, time.monotonic() - began, passed, busy_seconds() - busy)])
        return passed

    def add_junit(self, report: Path) -> None:
        self._add([
            Entry(f"{case.get('classname')} {case.get('name')}", float(case.get("time", 0)), has_passed(case))
            for case in ElementTree.parse(report).iter("testcase")
        ])

    def _add(self, entries: list[Entry]) -> None:
        with self.path.open("a") as file:
            file.writelines(json.dumps(asdict(entry)) + "\n" for entry in entries)

    def entries(self) -> list[Entry]:
        lines = self.path.read_text().splitlines() if self.path.exists() else []
        return [Entry(**json.loads(line)) for line in lines]

    def report(self) -> str:
        entries = self.entries()
        phases = [entry for entry in entries if entry.busy is not None]
        tests = sorted((entry for entry in entries if entry.busy is None), key=lambda it: -it.seconds)
        lines = ["", "The slowest tests, in seconds beside others:"] if tests else []
        lines += [f"{test.seconds:8.0f}  {test.name}" for test in tests[:SLOWEST_COUNT]]
        total = Entry("total", sum(it.seconds for it in phases), True, sum(it.busy or 0 for it in phases))
        lines += ["", " minutes  CPU minutes  phase (CPU time is that of the whole machine)"]
        for phase in [*phases, total]:
            verdict = "" if phase.passed else "  FAILED"
            lines.append(f"{phase.seconds / 60:8.1f}  {(phase.busy or 0) / 60:11.1f}  {phase.name}{verdict}")
        lines += [f"FAILED  {test.name}" for test in tests if not test.passed]
        return "\n".join(lines)


def has_passed(case: ElementTree.Element) -> bool:
    return case.find("failure") is None and case.find("error") is None


def busy_seconds() -> float:
    """The CPU time of the whole machine, since daemons and pods are not our children. See proc_stat(5)."""
    user, nice, system, _idle, _iowait, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + softirq) / os.sysconf("SC_CLK_TCK")
