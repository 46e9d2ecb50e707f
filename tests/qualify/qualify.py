"""Takes one release program through the campaigns and the benchmarks, and writes the manual's tables."""

import argparse
import hashlib
import json
import os
import random
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from functools import partial
from pathlib import Path

import tables
from catalogue import UsageError
from outcome import Figure, Record, Subject
from runner import make, need_root, raise_on_sigterm, running
from schedule import git
from steps import BENCHMARKS, BUILDS, HEADLINES, NoEvidenceError, Step, plan

TARGET = Path(os.environ.get("CARGO_TARGET_DIR") or "target").resolve()
HOME = TARGET / "qualify"
# Changes of these leave a result valid.
NOT_CODE = (":!docs", ":!*.md")


def commit() -> str:
    """The last commit that changed code."""
    if edits := git("status", "--porcelain", "--", *NOT_CODE):
        raise UsageError(f"The tables name a commit, so commit these changes first:\n{edits}")
    return git("log", "-1", "--format=%H", "--", *NOT_CODE)


def machine() -> str:
    model = re.search(r"^model name\s*: (.*)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    gibibytes = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    cores = f"{len(os.sched_getaffinity(0))} cores of {model[1] if model else os.uname().machine}"
    return f"{cores}, {gibibytes:.0f} GiB of memory and Linux {'.'.join(os.uname().release.split('.')[:2])}"


def release() -> Path:
    """Builds the package, and gives the program in it. Later builds in `target` cannot change that copy."""
    if not make("release", "PARTS=program"):
        raise UsageError("The release does not build.")
    package = max((TARGET / "dist").glob("pontoon_*.deb"), key=lambda it: it.stat().st_mtime)
    subprocess.run(["dpkg-deb", "--extract", package, HOME / "package"], check=True)
    return HOME / "package/usr/bin/pontoon"


@contextmanager
def making(name: str, *words: str, prefix: tuple[str, ...] = ()) -> Iterator[subprocess.Popen[bytes]]:
    """Runs make with a log of this name."""
    log, command = HOME / f"{name}.log", [*prefix, "make", "--no-print-directory", *words]
    print(f"{name}: {shlex.join(['make', *words])} > {log}", flush=True)
    with running(["sh", "-c", 'exec "$@" >"$0" 2>&1 </dev/null', str(log), *command]) as child:
        yield child


def logged(name: str, *words: str) -> str:
    """The output of a command of make that has succeeded."""
    with making(name, *words) as child:
        if child.wait() != 0:
            raise NoEvidenceError(f"make exited with {child.returncode}")
    return (HOME / f"{name}.log").read_text(errors="replace")


def run_suite(step: Step) -> str:
    return step.evidence(logged(step.name, "suite", f"NAME={step.suite}", f"ARGS={step.arguments}"))


def run_benchmarks(record: Record) -> str:
    file = HOME / "figures.json"
    logged(BENCHMARKS, "bench", f"BENCH={HEADLINES} --json={file}", "PONTOON_BENCH_NODES=5000")
    record.figures = [Figure(**figure) for figure in json.loads(file.read_text())]
    tables.figure_tables(record.figures)
    return f"{len(record.figures)} figures"


def run_missing(work: dict[str, Callable[[], str]], record: Record, file: Path) -> None:
    """Runs the steps that have not passed, also after a failure."""
    for name, run in work.items():
        if name not in record.evidence:
            began = time.monotonic()
            try:
                record.evidence[name] = run()
            except NoEvidenceError as error:
                print(f"{name}: FAILED: {error}", flush=True)
                continue
            record.minutes[name] = (time.monotonic() - began) / 60
            record.save(file)
        print(f"{name}: passed in {record.minutes[name]:.0f} minutes: {record.evidence[name]}", flush=True)


def stages(missing: list[str]) -> Iterator[tuple[list[str], str | None]]:
    """Divides the steps before each that needs a new build. Gives each part, and the target to make beside it."""
    for target, users in BUILDS.items():
        if places := [place for place, name in enumerate(missing) if name in users]:
            yield missing[: places[0]], target
            missing = missing[places[0] :]
    yield missing, None


def run_stages(work: dict[str, Callable[[], str]], record: Record, file: Path) -> None:
    run_missing({name: run for name, run in work.items() if name in record.evidence}, record, file)
    for names, target in stages([name for name in work if name not in record.evidence]):
        # If the build fails, the steps that need it try again and report the error.
        with making(target, target, prefix=("chrt", "--idle", "0")) if target else nullcontext():
            run_missing({name: work[name] for name in names}, record, file)
            ended = time.monotonic()
        if target:
            record.minutes[target] = (time.monotonic() - ended) / 60
            record.save(file)
            print(f"{target}: ended {record.minutes[target]:.0f} minutes after these steps", flush=True)


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog='make qualify ARGS="..."', description=__doc__)
    names = [step.name for step in plan(1, 0, "")] + [BENCHMARKS]
    parser.add_argument("steps", nargs="*", metavar="STEP", help=f"runs only these of {', '.join(names)}")
    parser.add_argument("--times", type=int, default=1, help="multiplies faults, seeds and rounds")
    given = parser.parse_args(shlex.split(os.environ.pop("ARGS", "")))
    if unknown := set(given.steps) - set(names):
        parser.error(f"no such step: {', '.join(sorted(unknown))}")
    if given.times < 1:
        parser.error("--times is at least 1")
    return given


def qualify(given: argparse.Namespace) -> bool:
    need_root()
    tested, file = commit(), HOME / "record.json"
    HOME.mkdir(parents=True, exist_ok=True)
    program = release()
    os.environ["PONTOON"] = os.environ["PONTOON_BIN"] = str(program)
    subject = Subject(tested, hashlib.sha256(program.read_bytes()).hexdigest(), machine(), given.times)
    record = Record.load(file, subject, random.randrange(10**6, 10**9))
    # A seed that fails must come again in the next attempt.
    record.save(file)
    steps = plan(given.times, record.first_seed, str(TARGET / "dist"))
    work: dict[str, Callable[[], str]] = {step.name: partial(run_suite, step) for step in steps}
    work[BENCHMARKS] = partial(run_benchmarks, record)
    chosen = {name: run for name, run in work.items() if not given.steps or name in given.steps}
    logged("packages", "qualify-packages")
    run_stages(chosen, record, file)
    if commit() != tested:
        file.unlink()
        raise UsageError("The code has changed during the run, so no step counts.")
    if missing := [name for name in work if name not in record.evidence]:
        print(f"Not passed: {', '.join(missing)}. `make qualify` goes on with these, and the manual is unchanged.")
        return chosen.keys() <= record.evidence.keys()
    tables.write(Path(), tables.regions(record, steps))
    print(f"{tested[:8]} has passed in {sum(record.minutes.values()):.0f} minutes. Commit {', '.join(tables.PAGES)}.")
    return True


def main() -> int:
    given = parse()
    raise_on_sigterm()
    try:
        return 0 if qualify(given) else 1
    except (UsageError, NoEvidenceError, subprocess.CalledProcessError, OSError) as error:
        print(error, file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
