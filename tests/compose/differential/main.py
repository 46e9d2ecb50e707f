"""Runs compose files under Docker Compose and under Pontoon, and compares what containers see and keep."""

import argparse
import hashlib
import json
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, replace
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

from case import Case, read_cases
from comparison import compare
from observe import Record, Trial, prepare
from sandbox import Docker, Engine, Failure, Machine, Pontoon
from sequence import Sequence, sequences
from specification import Schema, check_coverage


class Options(argparse.Namespace):
    program: Path
    compose: Path
    out: Path
    jobs: int
    only: str | None
    reuse: bool
    cases: list[str]


def parse_options() -> Options:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, default="target/debug/pontoon", help="the pontoon to test")
    parser.add_argument("--compose", type=Path, required=True, help="the program docker-compose")
    parser.add_argument("--out", type=Path, required=True, help="the folder for records and logs")
    parser.add_argument("--jobs", type=int, default=4, help="how many cases run at once")
    parser.add_argument("--only", choices=("docker", "pontoon", "keys"), help="pontoon needs Docker's records; keys runs no case")
    parser.add_argument("--reuse", action="store_true", help="take Docker's records of unchanged cases from the folder")
    parser.add_argument("cases", nargs="*", default=["*"], help="names, which may have wildcards")
    return parser.parse_args(namespace=Options())


def main(options: Options) -> int:
    cases = read_cases()
    if problems := check_coverage(cases, Schema(options.compose)):
        raise Failure("\n".join(problems))
    if options.only == "keys":
        return 0
    cases += sequences()
    if os.geteuid() != 0:
        raise Failure("run this test as root")
    for pattern in options.cases:
        if not any(fnmatchcase(case.name, pattern) for case in cases):
            raise Failure(f"there is no case {pattern}")
    cases = [case for case in cases if any(fnmatchcase(case.name, it) for it in options.cases)]

    records: dict[str, dict[str, Record]] = {case.name: {} for case in cases}
    for case in cases:
        if (options.reuse or options.only == "pontoon") and (record := recorded(options, case)):
            records[case.name]["docker"] = record
    if missing := [case for case in cases if not records[case.name]]:
        if options.only == "pontoon":
            raise Failure(f"Docker has no current record of {', '.join(it.name for it in missing)}; use --reuse instead")
        run_side(options, "docker", missing, records)
    if options.only != "docker":
        run_side(options, "pontoon", cases, records)

    failed = [case.name for case in cases if compare(case, records[case.name])]
    if options.only == "docker":
        print(f"{len(cases) - len(failed)} of {len(cases)} cases are recorded. Nothing was compared.")
    else:
        allowed = sum(bool(case.differs) for case in cases if case.name not in failed)
        print(f"{len(cases) - len(failed)} of {len(cases)} cases pass, {allowed} of them with a difference from the table.")
    if failed:
        print(f"Failed: {' '.join(failed)}\nRecords and logs: {options.out}")
    return 1 if failed else 0


def run_side(options: Options, side: str, cases: list[Case], records: dict[str, dict[str, Record]]) -> None:
    # The machine ends first, so that an interruption does not wait for running cases.
    with ThreadPoolExecutor(options.jobs) as pool, Machine(options.out / side) as machine:
        engine: Engine = Docker(machine, options.compose) if side == "docker" else Pontoon(machine, options.program)
        engine.start()
        prepare(engine)
        if side == "pontoon" and any("build" in it for case in cases for it in case.model()["services"].values()):
            builder = Docker(machine, options.compose, ("--bridge=none", "--iptables=false"))
            builder.start()
            builder.load(machine.home / "images.tar")

        def run_case(case: Case) -> None:
            record = records[case.name][side] = (Sequence if case.steps else Trial)(engine, case).run()
            stored = {"fingerprint": fingerprint(options, case), **asdict(record)}
            (machine.logs / f"{case.name}.json").write_text(json.dumps(stored, indent=1))
            problems = compare(case, records[case.name])
            print("\n    ".join([f"{side} {'FAILED' if problems else 'ok'} {case.name}", *problems]), flush=True)

        list(pool.map(run_case, cases))


def recorded(options: Options, case: Case) -> Record | None:
    try:
        stored = json.loads((options.out / "docker" / f"{case.name}.json").read_text())
    except (FileNotFoundError, json.JSONDecodeError):
        return None
    is_current = stored["fingerprint"] == fingerprint(options, case)
    return Record(stored["seen"]) if is_current and not stored["errors"] else None


def fingerprint(options: Options, case: Case) -> str:
    return hashlib.sha256(method(options.compose) + repr(replace(case, differs={})).encode()).hexdigest()


@cache
def method(compose_program: Path) -> bytes:
    """A digest of what decides a record, apart from the case."""
    sources = (Path(__file__).with_name(it) for it in ("observe.py", "sequence.py", "busybox.py", "serve.sh", "probes.sh"))
    digest = hashlib.sha256(subprocess.check_output(["sh", "-c", "PATH=$PATH:/usr/sbin dockerd --version"]))
    for path in (compose_program, *sources):
        digest.update(path.read_bytes())
    return digest.digest()


if __name__ == "__main__":
    os.umask(0o022)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        sys.exit(main(parse_options()))
    except (Failure, FileNotFoundError) as failure:
        sys.exit(str(failure))
    except KeyboardInterrupt:
        sys.exit(130)
