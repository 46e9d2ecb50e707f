"""The suites of `suites.toml`: which tests each has, and how it takes options."""

import difflib
import os
import re
import tomllib
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

CORE = "core"
SHORT = "short"
STORIES = "pontoon-tests::stories"


class UsageError(Exception):
    """A wrong name or option. The message says what is right."""


@dataclass(frozen=True)
class Test:
    """A test of Cargo, as nextest names it."""

    binary: str
    name: str

    def __str__(self) -> str:
        return f"{self.binary} {self.name}"


@dataclass(frozen=True)
class Prefix:
    """The tests of one program whose names begin with `name`."""

    binary: str
    name: str

    def matches(self, test: "Test | Prefix") -> bool:
        return test.binary == self.binary and test.name.startswith(self.name)

    def filterset(self) -> str:
        return f"(binary_id(={self.binary}) & test(/^{re.escape(self.name)}/))"


@dataclass(frozen=True)
class Suite:
    """The head of `suites.toml` explains the fields."""

    name: str
    about: str
    minutes: int
    code: tuple[str, ...] = ()
    prefixes: tuple[Prefix, ...] = ()
    packages: tuple[str, ...] = ()
    prepare: tuple[str, ...] = ()
    target: str | None = None
    options: tuple[str, ...] = ()
    arguments: str | None = None
    root: bool = True
    short: bool = False
    by_hand: str | None = None

    def split(self, words: list[str]) -> tuple[dict[str, str], list[str]]:
        """This suite's options among `words` as variables of make, and the other words."""
        variables, others, rest = {}, [], iter(words)
        for word in rest:
            option, equals, value = word.removeprefix("--").partition("=")
            if not word.startswith("--") or option not in self.options:
                others.append(word)
                continue
            value = value if equals else next(rest, "")
            if not value or value.startswith("--"):
                raise UsageError(f"--{option} needs a value")
            variables[option.upper().replace("-", "_")] = os.path.expanduser(value)
        return variables, others

    def takes_words(self) -> bool:
        return self.target is None or self.arguments is not None


class Catalogue:
    """Each test is in exactly one suite: that with its longest prefix, or else `core`."""

    def __init__(self, text: str) -> None:
        self.suites: dict[str, Suite] = {}
        for name, table in tomllib.loads(text).items():
            prefixes = [Prefix(STORIES, story) for story in table.pop("stories", [])]
            prefixes += [Prefix(*f"{test} ".split(" ")[:2]) for test in table.pop("tests", [])]
            for key in ("code", "packages", "prepare", "options"):
                table[key] = tuple(table.get(key, ()))
            self.suites[name] = Suite(name=name, prefixes=tuple(prefixes), **table)
        self._owners = {prefix: suite for suite in self.suites.values() for prefix in suite.prefixes}

    @classmethod
    def load(cls) -> "Catalogue":
        return cls(Path(__file__).with_name("suites.toml").read_text())

    def named(self, names: Iterable[str]) -> list[Suite]:
        chosen: dict[str, Suite] = {}
        for name in names:
            if name == SHORT:
                chosen |= {it.name: it for it in self.suites.values() if it.target is None or it.short}
            elif name in self.suites:
                chosen[name] = self.suites[name]
            else:
                similar = difflib.get_close_matches(name, self.suites, n=1)
                hint = f" Did you mean {similar[0]}?" if similar else ""
                raise UsageError(f"There is no suite {name}.{hint} `make suite` lists them.")
        return list(chosen.values())

    def owner(self, test: Test) -> Suite:
        matching = [prefix for prefix in self._owners if prefix.matches(test)]
        return self._owners[max(matching, key=lambda it: len(it.name))] if matching else self.suites[CORE]

    def needs(self, suites: list[Suite]) -> list[str]:
        """Targets of make. Every suite may use what `core` has, and other stories all Python clients."""
        core = self.suites[CORE]
        needs = [f"needs-{group}" for suite in (core, *suites) for group in suite.packages]
        needs += ["venv" for suite in suites if suite is not core for it in suite.prefixes if it.binary == STORIES]
        return list(dict.fromkeys(needs + [target for suite in (core, *suites) for target in suite.prepare]))

    def stale(self, tests: list[Test]) -> list[Prefix]:
        """The prefixes that match no test. After a rename, a test would change its suite unnoticed."""
        return [prefix for prefix in self._owners if not any(map(prefix.matches, tests))]

    def filterset(self, suites: list[Suite]) -> str:
        """The tests of these suites, in nextest's language."""
        foreign = [prefix for prefix, suite in self._owners.items() if suite not in suites]
        parts = [f"not ({union(foreign)})"] if self.suites[CORE] in suites else []
        for prefix in (prefix for suite in suites for prefix in suite.prefixes):
            parts.append(f"{prefix.filterset()} - ({union(filter(prefix.matches, foreign))})")
        return " | ".join(f"({part})" for part in parts)


def union(prefixes: Iterable[Prefix]) -> str:
    return " | ".join(prefix.filterset() for prefix in prefixes) or "none()"
