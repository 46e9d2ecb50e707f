"""Judges the records of a case."""

from collections.abc import Mapping
from fnmatch import fnmatchcase

from case import Case
from observe import Record


def compare(case: Case, records: Mapping[str, Record]) -> list[str]:
    """Returns the problems. No allowance excuses an error, and an unused allowance is a problem."""
    errors = [f"{side}: {error}" for side, record in records.items() for error in record.errors]
    errors += [f"{side}: nothing was observed" for side, record in records.items() if not record.seen]
    if len(records) < 2:
        return errors
    docker, pontoon = records["docker"].seen, records["pontoon"].seen
    differences, unused = [], set(case.differs)
    for name in docker | pontoon:
        expected, found = docker.get(name), pontoon.get(name)
        if expected == found or (errors and None in (expected, found)):
            continue
        allowed = {pattern for pattern, it in case.differs.items() if fnmatchcase(name, pattern) and it.pontoon == found}
        unused -= allowed
        if not allowed:
            differences.append(f"{name}: Docker {expected!r}, Pontoon {found!r}")
    return errors + differences or [f"{it} does not differ; remove its allowance" for it in sorted(unused)]
