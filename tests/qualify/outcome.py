"""What a run of `make qualify` has shown so far. It is stored after each step."""

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path


@dataclass(frozen=True)
class Figure:
    """As `make bench BENCH=--json=FILE` writes it."""

    name: str
    unit: str
    median: float
    smallest: float
    largest: float
    count: int
    peer: str | None
    peer_median: float | None


@dataclass(frozen=True)
class Subject:
    """Steps count only together with others of the same subject."""

    commit: str
    program: str
    machine: str
    times: int


@dataclass
class Record:
    subject: Subject
    first_seed: int
    # By the name of a step that has passed.
    evidence: dict[str, str] = field(default_factory=dict)
    minutes: dict[str, float] = field(default_factory=dict)
    figures: list[Figure] = field(default_factory=list)

    @classmethod
    def load(cls, path: Path, subject: Subject, first_seed: int) -> "Record":
        """The stored record if it is of this subject, or else a new one."""
        try:
            stored = json.loads(path.read_text())
        except FileNotFoundError:
            return cls(subject, first_seed)
        if stored["subject"] != asdict(subject):
            return cls(subject, first_seed)
        figures = [Figure(**figure) for figure in stored["figures"]]
        return cls(subject, stored["first_seed"], stored["evidence"], stored["minutes"], figures)

    def save(self, path: Path) -> None:
        partial = path.with_suffix(".partial")
        partial.write_text(json.dumps(asdict(self), indent=1))
        partial.replace(path)
