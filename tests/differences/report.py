"""Compares JSON, and tells the differences that known.txt lists from those that fail a comparison."""

import collections
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ABSENT = "absent"


def describe(value: Any) -> str:
    text = json.dumps(value, sort_keys=True)
    return text if len(text) <= 80 else text[:77] + "..."


def differences(theirs: Any, ours: Any, path: str = "") -> Iterator[tuple[str, str, str]]:
    """The path of each difference, with Kubernetes' value and Pontoon's. Null differs from absent."""
    if isinstance(theirs, dict) and isinstance(ours, dict):
        for key in sorted(theirs.keys() | ours.keys()):
            if key in theirs and key in ours:
                yield from differences(theirs[key], ours[key], f"{path}.{key}")
            else:
                left, right = (describe(it[key]) if key in it else ABSENT for it in (theirs, ours))
                yield f"{path}.{key}", left, right
    elif isinstance(theirs, list) and isinstance(ours, list) and len(theirs) == len(ours):
        for pair in zip(theirs, ours, strict=True):
            yield from differences(*pair, f"{path}[]")
    elif json.dumps(theirs) != json.dumps(ours):
        yield path, describe(theirs), describe(ours)


def known(part: str) -> list[re.Pattern[str]]:
    lines = Path(__file__).with_name("known.txt").read_text().splitlines()
    return [re.compile(line.removeprefix(f"{part} ")) for line in lines if line.startswith(f"{part} ")]


class Report:
    """The differences of one part. Each is a line `SUBJECT PATH: KUBERNETES | PONTOON`."""

    def __init__(self, part: str) -> None:
        self.known = known(part)
        self.compared = 0
        self.occasions: dict[str, list[str]] = collections.defaultdict(list)

    def lines(self, subject: str, theirs: Any, ours: Any) -> list[str]:
        return [f"{subject} {path}: {left} | {right}" for path, left, right in differences(theirs, ours)]

    def is_known(self, line: str) -> bool:
        return any(pattern.match(line) for pattern in self.known)

    def compare(self, subject: str, occasion: str, theirs: Any, ours: Any) -> None:
        self.compared += 1
        for line in self.lines(subject, theirs, ours):
            self.occasions[line].append(occasion)

    def finish(self, file: Path) -> bool:
        """Writes all differences to the file, and prints the unknown ones. True if there is none."""
        unknown = 0
        with file.open("w") as output:
            for line, occasions in sorted(self.occasions.items()):
                is_known = self.is_known(line)
                text = f"{line}    ({len(occasions)} times, first: {occasions[0]})"
                print("known" if is_known else "NEW  ", text, file=output)
                if not is_known:
                    unknown += 1
                    print(text)
        listed = len(self.occasions) - unknown
        print(f"{self.compared} comparisons: {unknown} new differences, and {listed} known ones. All are in {file}")
        return self.compared > 0 and unknown == 0
