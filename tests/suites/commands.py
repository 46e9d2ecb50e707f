"""Runs the suites of `suites.toml`. The Makefile and `.ci/run` call it; CONTRIBUTING.md has the commands."""

import argparse
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from catalogue import CORE, SHORT, Catalogue, Suite, UsageError
from runner import Runner, call, need_root, raise_on_sigterm
from schedule import Progress, changed_files, git, in_turn, obstacle, source_state
from times import Times

TARGET = Path(os.environ.get("CARGO_TARGET_DIR") or "target")
ALWAYS_IN_CI = (CORE, "released-api")


def overview(catalogue: Catalogue) -> str:
    lines = ['make suite NAME="NAME..." [ARGS="..."]', "", f"{'NAME':20} estimated minutes on two cores"]
    lines += [f"{suite.name:20} {suite.minutes:4}  {suite.about}" for suite in catalogue.suites.values()]
    minutes = sum(suite.minutes for suite in catalogue.named([SHORT]))
    lines += [f"{SHORT:20} {minutes:4}  The suites from {CORE} to mirror-short, in one run"]
    return "\n".join([*lines, "", "ARGS=--help shows the options of a suite."])


def usage(suite: Suite) -> str:
    words = [f"[--{option} VALUE]" for option in suite.options]
    if suite.target is None:
        words.append("[words in the names of tests] [options of `cargo nextest run`]")
    elif suite.arguments:
        words.append("[other arguments]")
    arguments = f' ARGS="{" ".join(words)}"' if words else ""
    more = "\n  ARGS=-h shows the other arguments, after the build." if suite.arguments in ("ARGS", "CHAOS", "SIM") else ""
    return f"{suite.about}\n  make suite NAME={suite.name}{arguments}{more}"


def check_words(suites: list[Suite], words: list[str]) -> None:
    """Each word must be an option of some suite, unless all suites pass words to the same program."""
    if len(suites) == 1 and suites[0].takes_words() or all(suite.target is None for suite in suites):
        for suite in suites:
            suite.split(words)
        return
    for suite in suites:
        words = suite.split(words)[1]
    if words:
        hint = usage(suites[0]) if len(suites) == 1 else "Name one suite to pass arguments to its program."
        raise UsageError(f"Not an option: {shlex.join(words)}\n{hint}")


def options_of(suite: Suite, words: list[str]) -> list[str]:
    return [f"--{name.lower().replace('_', '-')}={value}" for name, value in suite.split(words)[0].items()]


def run_named(runner: Runner, suites: list[Suite], words: list[str]) -> bool:
    check_words(suites, words)
    of_cargo = [suite for suite in suites if suite.target is None]
    if any(suite.root for suite in suites):
        need_root()
    if len(suites) == 1 or suites == of_cargo:
        return runner.run(suites, words)
    results = [runner.run(of_cargo, [])]
    return all(results + [runner.run([suite], options_of(suite, words)) for suite in suites if suite.target])


def run_all(runner: Runner, words: list[str]) -> bool:
    suites = list(runner.catalogue.suites.values())
    check_words(suites, words)
    need_root()
    programs = [os.environ.get(name) for name in ("PONTOON_BIN", "PONTOON_OLD_BIN")]
    progress = Progress(TARGET / "test-all.json", f"{source_state()} {runner.profile} {programs}")
    if progress.passed:
        print(f"Passed earlier with the same source: {', '.join(progress.passed)}. Delete {progress.path} to start again.")
    for suite in suites:
        if suite.by_hand and not options_of(suite, words):
            print(f"The suite {suite.name} will fail: it {suite.by_hand}.")
    hours = sum(suite.minutes for suite in suites if suite.name not in progress.passed) / 60
    print(f"The suites take up to {hours:.0f} hours on two cores.")
    print("After an interruption or a failure, `make test-all` runs those that have not passed.")
    return run_in_order(runner, suites, words, progress)


def run_in_order(runner: Runner, suites: list[Suite], words: list[str], progress: Progress) -> bool:
    has_failed = False
    for suite in suites:
        options = options_of(suite, words)
        if (run := shlex.join([suite.name, *options])) in progress.passed:
            continue
        if runner.run([suite], options):
            progress.add(run)
        else:
            has_failed = True
    if not has_failed:
        progress.finish()
    return not has_failed


def run_rotation(runner: Runner, deadline: float) -> bool:
    """CI's suites. `deadline` is in seconds since the epoch."""
    suites = runner.catalogue.suites
    core_seconds = sum(entry.seconds for entry in runner.times.entries() if entry.name == CORE)
    slowness = core_seconds / 60 / suites[CORE].minutes
    others = [suite for suite in suites.values() if suite.name not in ALWAYS_IN_CI]
    order = in_turn(others, changed_files(), int(git("rev-parse", "HEAD"), 16))
    passed, left_out = run_until(runner, order, lambda: (deadline - time.time()) / 60, slowness)
    print(f"\nNOT RUN: {len(left_out)} suites")
    for name, reason in left_out.items():
        print(f"  {name}: {reason}")
    return passed


def run_until(
    runner: Runner, suites: list[Suite], minutes_left: Callable[[], float], slowness: float
) -> tuple[bool, dict[str, str]]:
    """Whether the suites that fit have passed, and why each of the others did not start."""
    results, left_out = [], {}
    for suite in suites:
        if reason := obstacle(suite, minutes_left(), slowness):
            left_out[suite.name] = reason
        else:
            results.append(runner.run([suite], []))
    return all(results), left_out


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("test", help="runs the suite `core`, or the tests of any suite that $TESTS names")
    commands.add_parser("suite", help="runs the suites $NAME with $ARGS, or lists all")
    commands.add_parser("all", help="runs all suites that have not passed")
    commands.add_parser("until", help="runs the suites that fit").add_argument("deadline", type=float)
    phase = commands.add_parser("phase", help="runs and times a command")
    phase.add_argument("name")
    phase.add_argument("words", nargs=argparse.REMAINDER)
    commands.add_parser("report", help="prints the times in $PONTOON_TIMES")
    return parser.parse_args()


def words_of(variable: str) -> list[str]:
    """Takes a variable out of the environment, so that the suites' recipes do not see it."""
    try:
        return shlex.split(os.environ.pop(variable, ""))
    except ValueError as error:
        raise UsageError(f"{variable}: {error}") from error


def dispatch(given: argparse.Namespace, times: Times) -> bool:
    if given.command == "phase":
        return times.phase(given.name, partial(call, *given.words))
    if given.command == "report":
        print(times.report())
        return True
    catalogue = Catalogue.load()
    runner, words, names, tests = Runner(catalogue, times), words_of("ARGS"), words_of("NAME"), words_of("TESTS")
    suites = catalogue.named(names)
    if names and given.command != "suite":
        raise UsageError(f"Only `make suite` takes a NAME: make suite NAME={shlex.quote(' '.join(names))}")
    if "--help" in words:
        implied = catalogue.named([CORE] if given.command == "test" else catalogue.suites)
        print("\n".join(map(usage, suites or implied)))
        return True
    if (program := os.environ.get("PONTOON_BIN")) and not os.access(program, os.X_OK):
        raise UsageError(f"PONTOON_BIN names {program}, which is not a program.")
    if given.command == "until":
        return run_rotation(runner, given.deadline)
    if given.command == "all":
        return run_all(runner, tests + words)
    if given.command == "test":
        return runner.run_matching(tests + words) if tests else run_named(runner, catalogue.named([CORE]), words)
    if suites:
        return run_named(runner, suites, tests + words)
    if tests or words:
        raise UsageError("Name a suite: make suite NAME=... ARGS=...")
    print(overview(catalogue))
    return True


def main() -> int:
    given = parse()
    # Whoever names the file, as `.ci/run` does, also prints it.
    outer = os.environ.pop("PONTOON_TIMES", None)
    times = Times(Path(outer or TARGET / f"times-{os.getpid()}.jsonl"))
    times.path.parent.mkdir(parents=True, exist_ok=True)
    raise_on_sigterm()
    try:
        return 0 if dispatch(given, times) else 1
    except subprocess.CalledProcessError as error:
        print(f"{shlex.join(error.cmd)} failed. {error.stderr or ''}", file=sys.stderr)
        return 2
    except (UsageError, OSError) as error:
        print(error, file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130
    finally:
        if not outer and times.path.exists():
            print(times.report())
            times.path.replace(TARGET / "times.jsonl")


if __name__ == "__main__":
    sys.exit(main())
