"""Checks that each key of the Compose specification is in a case or in the table of differences."""

import json
import re
from collections.abc import Iterator
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from case import Case
from sandbox import Failure

TABLE = Path(__file__).resolve().parents[3] / "docs/reference/compose-differences.md"
LEAST_CASES = 60
EVERYTHING = object()


class Schema:
    """compose-spec's JSON schema. Docker Compose embeds it, so a newer one brings its new keys."""

    def __init__(self, compose_program: Path) -> None:
        program = compose_program.read_bytes()
        title = program.find(b'"title": "Compose Specification"')
        if title < 0:
            raise Failure(f"{compose_program} contains no schema; it must be Docker Compose 2 or later")
        start = program.rfind(b"{", 0, title)
        self.root, _ = json.JSONDecoder().raw_decode(program[start : start + 2**20].decode(errors="replace"))

    def keys_in(self, model: Any) -> set[str]:
        """Spelled as in the table: `deploy.mode` in a service, and `/volumes.name` from the top."""
        return {f"/{'.'.join(it)}".removeprefix("/services.") for it in self._walk(self.root, model, ())}

    def _walk(self, rule: Any, value: Any, path: tuple[str, ...]) -> Iterator[tuple[str, ...]]:
        if "$ref" in rule:
            _, section, name = rule["$ref"].split("/")
            yield from self._walk(self.root[section][name], value, path)
        for choice in (*rule.get("oneOf", ()), *rule.get("anyOf", ()), *rule.get("allOf", ())):
            yield from self._walk(choice, value, path)
        mapping = value if isinstance(value, dict) else {}
        for key, below in rule.get("properties", {}).items():
            if value is EVERYTHING or key in mapping:
                yield (*path, key)
                yield from self._walk(below, mapping.get(key, EVERYTHING), (*path, key))
        members = [value] if value is EVERYTHING else value if isinstance(value, list) else mapping.values()
        for below in (*rule.get("patternProperties", {}).values(), rule.get("items")):
            for member in members if below else ():
                yield from self._walk(below, member, path)


def read_table() -> dict[str, list[str]]:
    """The keys of each row, by its subject."""
    rows = [line.split("|") for line in TABLE.read_text().splitlines() if line.startswith("|")][2:]
    return {cells[1].strip(): re.findall("`(.+?)`", cells[2]) for cells in rows}


def check_coverage(cases: list[Case], schema: Schema) -> list[str]:
    """Prints the counts, and returns the problems."""
    table, keys = read_table(), schema.keys_in(EVERYTHING)
    tried = {key for case in cases for key in schema.keys_in(case.model())}
    problems = [] if len(cases) >= LEAST_CASES else [f"there are fewer than {LEAST_CASES} cases"]
    listed: set[str] = set()
    for subject, patterns in table.items():
        for pattern in patterns:
            matches = {key for key in keys if fnmatchcase(key, pattern) or pattern == f"{key}.*"}
            listed |= matches
            if not matches:
                problems.append(f"the row {subject!r} names {pattern}, which is not a key of the specification")
    problems += [f"{key} is in no case, and not in {TABLE.name}" for key in sorted(keys - tried - listed)]
    for case in cases:
        problems += [f"{case.name}: {TABLE.name} has no row {it.row!r}" for it in case.differs.values() if it.row not in table]
    print(f"The specification has {len(keys)} keys: {len(tried)} are in cases, and {len(listed - tried)} only in the table.")
    return problems
