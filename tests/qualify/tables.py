"""The manual's tables of results. Each stands between `<!-- qualify: NAME -->` and `<!-- end -->`."""

import re
from collections.abc import Iterable
from pathlib import Path

from outcome import Figure, Record
from steps import NoEvidenceError, Step

PAGES = ("README.md", "docs/reference/benchmarks.md", "docs/contributing/testing.md")
REGION = re.compile(r"(<!-- qualify: ([a-z-]+) -->\n).*?(<!-- end -->)", re.DOTALL)

WRITES = "write of 256 B, 3 members, {} clients on {} connections"
READS = "linearizable read, 3 members, {} clients on {} connections"
ONE_POD = "pod from create to seen Ready, {} runtime with an image, one at a time"
BURST = "100 pods at once, {} runtime with an image: all Ready"
LARGE = "5000 nodes, 150000 pods, 5000 Services: {}"
MILLION = "the first 1024000 writes, one member: {}"
START = "pontoon dev, empty directory: node Ready"
IDLE = "pontoon server: resident, idle"
FAILOVER = "failover: from the leader's kill -9 to the next write acknowledged, three members"
CREATES = "create ConfigMaps, 128 clients, as administrator"

# For each table, the words of a row and the name of its figure.
FIGURES: dict[str, dict[str, str]] = {
    "headlines": {
        "start of `pontoon dev` until its node is Ready": START,
        "memory of an idle server": IDLE,
        "a pod of an image with the built-in runtime, from creation until Ready": ONE_POD.format("process"),
        "writes with three servers and 1,024 clients": WRITES.format(1024, 16),
        "from `kill -9` of the leader to the next write": FAILOVER,
        "creating ConfigMaps with 128 clients": CREATES,
    },
    "one-machine": {
        "start of `pontoon dev` with an empty directory, until its node is Ready": START,
        "resident memory of an idle server": IDLE,
        "the same with 10,000 pods": "pontoon server: resident with 10000 pods",
        "resident memory of an idle `pontoon dev`": "pontoon dev (control plane and node): resident, idle",
        **{f"a pod with `{it}`, from creation until Ready": ONE_POD.format(it) for it in ("process", "containerd", "docker")},
        **{f"100 pods at once with `{it}`": BURST.format(it) for it in ("process", "containerd", "docker")},
    },
    "etcd": {
        "writes, 1 client": WRITES.format(1, 1),
        "writes, 128 clients": WRITES.format(128, 8),
        "writes, 1,024 clients": WRITES.format(1024, 16),
        "reads, 1 client": READS.format(1, 1),
        "reads, 1,024 clients": READS.format(1024, 16),
        "from `kill -9` of the leader to the next write": FAILOVER,
        "a million writes to one server": MILLION.format("rate"),
        "its memory afterwards": MILLION.format("resident after them"),
    },
    "kubernetes": {
        "ConfigMaps created, 128 clients": CREATES,
        "Pods created, 64 clients": "create Pods, 64 clients, as administrator",
        "ConfigMaps read, 32 clients": "get a ConfigMap, 32 clients, as administrator",
        "a list of 5,000 pods": "list 5000 pods, as administrator",
    },
    "applications": {
        "HTTP requests through the gateway": "Pontoon, http: requests for 1 KiB, 64 connections",
        "HTTPS requests through the gateway": "Pontoon, https: requests for 1 KiB, 64 connections",
        "MiB written to a volume": "volume: MiB written, with one fsync at the end",
        "synced appends of 8 KiB to a volume": "volume: appends of 8 KiB, each with fdatasync",
        "SQLite's commits on a volume": "volume: SQLite's commits",
        "pgbench's transactions on a volume": "volume: pgbench's transactions, 4 clients",
        "a pod's pause when 1 GiB moves": "move of a volume with 1024 MiB under writes: the longest time without a write",
    },
    "large-cluster": {
        "150,000 pods become ready": LARGE.format("all ready"),
        "the server's memory at its largest": LARGE.format("the server at its largest"),
        "after `kill -9`, until the server serves": LARGE.format("kill -9, until it serves"),
        "until all 5,000 nodes are back": LARGE.format("kill -9, until all nodes are back"),
        "the console's first overview of 100,000 pods": "console, 100020 pods: /, cold, complete",
    },
}


def amount(value: float, unit: str) -> str:
    if unit == "ms" and value >= 1000:
        value, unit = value / 1000, "s"
    number = f"{value:,.0f}" if value >= 10 else f"{value:.2g}"
    return f"{number} {'per second' if unit == '/s' else unit}"


def table(head: list[str], rows: Iterable[list[str]]) -> str:
    lines = [f"| {' | '.join(row)} |" for row in [head, *rows]]
    return "\n".join([lines[0], "|" + "---|" * len(head), *lines[1:]])


def figure_tables(figures: list[Figure]) -> dict[str, str]:
    """A benchmark that could not run does not fail `make bench`. Here its figures are missed."""
    by_name = {figure.name: figure for figure in figures}
    if missing := [name for rows in FIGURES.values() for name in rows.values() if name not in by_name]:
        raise NoEvidenceError(f"it has not measured: {'; '.join(dict.fromkeys(missing))}")

    def row(words: str, it: Figure) -> list[str]:
        peer = "" if it.peer_median is None else f"{it.peer}: {amount(it.peer_median, it.unit)}"
        return [words, amount(it.median, it.unit), peer]

    def of(rows: dict[str, str]) -> str:
        cells = [row(words, by_name[name]) for words, name in rows.items()]
        width = 3 if any(it[2] for it in cells) else 2
        return table(["what", "Pontoon", "beside it"][:width], (it[:width] for it in cells))

    return {name: of(rows) for name, rows in FIGURES.items()}


def regions(record: Record, steps: list[Step]) -> dict[str, str]:
    subject = record.subject
    results = ([step.title, f"`{step.suite}`", record.evidence[step.name]] for step in steps)
    return figure_tables(record.figures) | {
        "run": f"One run of `make qualify` on the commit `{subject.commit[:8]}` wrote these tables. Its machine had {subject.machine}.",
        "results": table(["test that passed", "`make suite NAME=`", "extent"], results),
    }


def write(root: Path, texts: dict[str, str]) -> None:
    """Changes no page unless each text has a place, and each place a text."""
    pages = {root / page: (root / page).read_text() for page in PAGES}
    places = {found[2] for text in pages.values() for found in REGION.finditer(text)}
    if odd := places ^ texts.keys():
        raise NoEvidenceError(f"the manual and tables.py disagree about the tables {sorted(odd)}")
    for path, text in pages.items():
        path.write_text(REGION.sub(lambda found: f"{found[1]}\n{texts[found[2]]}\n\n{found[3]}", text))
