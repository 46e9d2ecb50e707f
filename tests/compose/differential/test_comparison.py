"""The comparison must fail when it should."""

import unittest

from case import Allowance, Case
from comparison import compare
from observe import Record

PLAIN = Case("plain", {})
ALLOWING = Case("allowing", {}, differs={"*/mode": Allowance("a row", "777")})


def passes(case: Case, docker: Record, pontoon: Record) -> bool:
    return not compare(case, {"docker": docker, "pontoon": pontoon})


def mode(value: str) -> Record:
    return Record({"up/mode": value})


class Comparison(unittest.TestCase):
    def test_only_equal_records_pass(self) -> None:
        self.assertTrue(passes(PLAIN, mode("755"), mode("755")))
        self.assertFalse(passes(PLAIN, mode("755"), mode("777")))
        self.assertFalse(passes(PLAIN, mode("755"), Record({"up/mode": "755", "up/starts of extra": "start"})))

    def test_equal_failures_do_not_pass(self) -> None:
        for record in (Record(), Record({"up/mode": "755"}, ["edit: exited with 1"])):
            self.assertFalse(passes(PLAIN, record, record))

    def test_an_allowance_covers_one_value_and_must_be_needed(self) -> None:
        self.assertTrue(passes(ALLOWING, mode("755"), mode("777")))
        self.assertFalse(passes(ALLOWING, mode("755"), mode("700")))
        self.assertFalse(passes(ALLOWING, mode("755"), mode("755")))
