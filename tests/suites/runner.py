"""Builds and runs suites. The Makefile passes its settings in the environment."""

import json
import os
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cached_property, partial
from itertools import takewhile
from pathlib import Path

from catalogue import CORE, STORIES, Catalogue, Suite, Test, UsageError
from times import Times

# These programs keep a pool of daemons for their tests, which is of use only if those share a process.
POOLED = ("pontoon-containerd::containerd", "pontoon-docker::docker")
SWEEP = (sys.executable, "-B", "tests/suites/sweep.py")


class Terminated(KeyboardInterrupt):
    """SIGTERM has come. Unlike Ctrl-C, it has not reached our children."""


def raise_on_sigterm() -> None:
    def terminate(*_: object) -> None:
        # make repeats a signal that its whole process group got.
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        raise Terminated

    signal.signal(signal.SIGTERM, terminate)


@dataclass(frozen=True)
class Choice:
    """Words for `cargo nextest run`: the leading parts of names, each `-E FILTERSET`, and the rest."""

    names: list[str]
    filtersets: list[str]
    options: list[str]

    @classmethod
    def of(cls, words: list[str]) -> "Choice":
        names = list(takewhile(lambda word: not word.startswith("-"), words))
        filtersets, options, rest = [], [], iter(words[len(names) :])
        for word in rest:
            if word in ("-E", "--filterset"):
                filtersets.append(next(rest, ""))
            else:
                options.append(word)
        return cls(names, filtersets, options)

    def filters(self, within: str = "all()") -> list[str]:
        """nextest would unite several filtersets, so `within` becomes a part of each."""
        return self.names + [word for it in self.filtersets or ["all()"] for word in ("-E", f"({within}) & ({it})")]

    def check_names(self, tests: list[Test]) -> None:
        """nextest passes if any one of the names matches."""
        if unknown := [name for name in self.names if not any(name in test.name for test in tests)]:
            raise UsageError(f"No test matches {shlex.join(unknown)}")


@contextmanager
def running(command: Sequence[str]) -> Iterator[subprocess.Popen[bytes]]:
    """Waits for the command at the end. After an interruption it can clean up, where `subprocess.run` would kill it."""
    child = subprocess.Popen(command)
    try:
        yield child
        child.wait()
    except Terminated:
        child.terminate()
        raise
    finally:
        child.wait()


def call(*command: str) -> bool:
    with running(command) as child:
        return child.wait() == 0


def make(*words: str) -> bool:
    return call(os.environ.get("MAKE", "make"), "--no-print-directory", *words)


def need_root() -> None:
    if os.geteuid() != 0:
        raise UsageError(
            "These tests make network namespaces and mounts, so they need root. `make quick` does not.\n"
            'To keep your Rust, put this before the command: sudo env "PATH=$PATH" "HOME=$HOME"'
        )


class Runner:
    def __init__(self, catalogue: Catalogue, times: Times) -> None:
        self.catalogue, self.times = catalogue, times
        self.cargo = shlex.split(os.environ["CARGO"])
        self.profile, self.slots = os.environ["PROFILE"], os.environ["SLOTS"]
        self.is_built = False

    def run(self, suites: list[Suite], words: list[str]) -> bool:
        """Runs all suites, also after a failure. Those of Cargo's tests share one run."""
        of_cargo = [suite for suite in suites if suite.target is None]
        results = [self.run_tests(of_cargo, words)] if of_cargo else []
        for suite in suites:
            if suite.target is not None:
                variables, others = suite.split(words)
                if suite.arguments and others:
                    variables[suite.arguments] = shlex.join(others)
                settings = [f"{name}={value.replace('$', '$$')}" for name, value in variables.items()]
                # The recipe would inherit these from the make that called us.
                recipe = partial(make, suite.target, "ARGS=", "NAME=", "TESTS=", *settings)
                results.append(self.times.phase(suite.name, recipe))
        return all(results)

    def run_matching(self, words: list[str]) -> bool:
        """Runs the tests that nextest finds with these words, in whichever suite they are."""
        return (
            self._build([self.catalogue.suites[CORE]])
            and self.times.phase("choice of tests, and their packages", partial(self._prepare_matching, words))
            and self.times.phase("tests", partial(self._nextest, words))
        )

    def _prepare_matching(self, words: list[str]) -> bool:
        choice = Choice.of(words)
        tests = [test for test, is_chosen in self._list(choice.filters()).items() if is_chosen]
        choice.check_names(tests)
        if not tests:
            raise UsageError(f"No test matches {shlex.join(words)}")
        if any(test.binary == STORIES for test in tests):
            need_root()
        return self._prepare(list(dict.fromkeys(map(self.catalogue.owner, tests))))

    def run_tests(self, suites: list[Suite], words: list[str]) -> bool:
        if not self._build(suites):
            return False
        label = suites[0].name if len(suites) == 1 else f"{len(suites)} suites"
        filterset, choice = self.catalogue.filterset(suites), Choice.of(words)
        choice.check_names([test for test in self._tests if self.catalogue.owner(test) in suites])
        is_whole_core = self.catalogue.suites[CORE] in suites and not (choice.names or choice.filtersets)
        # nextest's options mean nothing to `cargo test`, so with options it runs these tests too.
        is_pooled = is_whole_core and not choice.options
        if is_pooled:
            filterset = f"({filterset}) - ({' | '.join(f'binary_id(={binary})' for binary in POOLED)})"
        results = [self.times.phase(label, partial(self._nextest, choice.filters(filterset) + choice.options))]
        if is_pooled:
            results.append(self.times.phase("containerd and Docker", self._pooled))
        if is_whole_core:
            results.append(self.times.phase("examples in docs, and scripts", self._doctests_and_scripts))
        return all(results)

    def _build(self, suites: list[Suite]) -> bool:
        if self.is_built:
            return self.times.phase("packages", partial(self._prepare, suites))
        self.is_built = self.times.phase("build, and packages beside it", partial(self._compile, suites))
        return self.is_built

    def _compile(self, suites: list[Suite]) -> bool:
        needs = self.catalogue.needs(suites)
        groups = [need.removeprefix("needs-") for need in needs if need.startswith("needs-")]
        if not (call("deploy/build/compile.sh", "tests") and make("needs-build") and call("deploy/packages.sh", "--ask", *groups)):
            return False
        command = [*self.cargo, "test", "--workspace", "--profile", self.profile, "--no-run"]
        with running(["deploy/build/compile.sh", "tests", *command]) as compiler:
            is_prepared = make("--silent", *needs)
        if not is_prepared or compiler.returncode != 0:
            return False
        if stale := self.catalogue.stale(list(self._tests)):
            raise UsageError(f"tests/suites/suites.toml names tests that do not exist: {stale}")
        return True

    def _prepare(self, suites: list[Suite]) -> bool:
        return make("--silent", *self.catalogue.needs(suites))

    def _nextest_command(self, verb: str) -> list[str]:
        return [os.environ["NEXTEST"], "nextest", verb, "--workspace", "--cargo-profile", self.profile, "--cargo-quiet"]

    @cached_property
    def _tests(self) -> dict[Test, bool]:
        return self._list([])

    def _list(self, filters: list[str]) -> dict[Test, bool]:
        """All tests, and whether the filters and nextest's default filter choose each."""
        command = [*self._nextest_command("list"), "--message-format", "json"]
        listed = subprocess.run(command + filters, stdout=subprocess.PIPE, check=False)
        if listed.returncode != 0:
            raise UsageError("nextest could not list the tests")
        return {
            Test(binary, name): case["filter-match"]["status"] == "matches"
            for binary, program in json.loads(listed.stdout)["rust-suites"].items()
            for name, case in program["testcases"].items()
        }

    def _nextest(self, words: list[str]) -> bool:
        # nextest's own directory does not follow CARGO_TARGET_DIR.
        report = Path("target/nextest/default/junit.xml")
        report.unlink(missing_ok=True)
        passed = call(*SWEEP, "env", f"NEXTEST_TEST_THREADS={self.slots}", *self._nextest_command("run"), *words)
        if report.exists():
            self.times.add_junit(report)
        return passed

    def _pooled(self) -> bool:
        tests = {test: is_chosen for test, is_chosen in self._tests.items() if test.binary in POOLED}
        programs = [f"--test={binary.split('::')[1]}" for binary in POOLED]
        skipped = [f"--skip={test.name}" for test, is_chosen in tests.items() if not is_chosen]
        command = [*self.cargo, "test", "--workspace", "--profile", self.profile, "--quiet", "--no-fail-fast"]
        return call(*SWEEP, *command, *programs, "--", f"--test-threads={self.slots}", "--exact", *skipped)

    def _doctests_and_scripts(self) -> bool:
        metadata = subprocess.check_output([*self.cargo, "metadata", "--no-deps", "--format-version=1"])
        packages = json.loads(metadata)["packages"]
        # With --workspace, Cargo would start rustdoc for the libraries with `doctest = false` too.
        others = [f"--exclude={it['name']}" for it in packages if is_library_without_doctests(it["targets"])]
        return all([
            call(*self.cargo, "test", "--workspace", *others, "--profile", self.profile, "--doc", "--quiet"),
            call(sys.executable, "-B", "-m", "unittest", "discover", "--buffer", "--start-directory", "tests/suites"),
            call("env", "PYTHONPATH=tests/suites", sys.executable, "-B", "-m", "unittest", "discover", "-bs", "tests/qualify"),
        ])


def is_library_without_doctests(targets: list[dict[str, object]]) -> bool:
    return any(target["kind"] == ["lib"] and not target["doctest"] for target in targets)
