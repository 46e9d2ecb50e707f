import shutil
import tempfile
import unittest
from dataclasses import replace
from pathlib import Path

import tables
from catalogue import Catalogue
from outcome import Figure, Record, Subject
from qualify import run_missing, stages
from steps import Count, NoEvidenceError, plan

ROOT = Path(__file__).resolve().parents[2]
SUBJECT = Subject("0123456789abcdef", "digest", "2 cores", 1)


def whole_record():
    names = {name for rows in tables.FIGURES.values() for name in rows.values()}
    figures = [Figure(name, "ms", 1234.0, 1.0, 2000.0, 3, "etcd", 0.512) for name in names]
    return Record(SUBJECT, 7, {step.name: "5 faults" for step in plan(1, 7, "dist")}, {}, figures)


class Qualify(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_each_campaign_has_a_step_with_arguments_that_it_takes(self):
        suites, steps = Catalogue.load().suites, plan(3, 7, "dist")
        # chaos-year plays the steps of chaos-apps too.
        campaigns = {name for name in suites if name.startswith("chaos")} - {"chaos-apps"}
        self.assertLessEqual(campaigns, {step.suite for step in steps})
        for step in steps:
            suite = suites[step.suite]
            self.assertTrue(suite.takes_words() or not suite.split(step.arguments.split())[1], step.name)

    def test_a_build_runs_beside_the_steps_before_those_that_need_it(self):
        names = [step.name for step in plan(1, 7, "dist")] + ["benchmarks"]
        parts = list(stages(names))
        self.assertEqual([name for part, _ in parts for name in part], names)
        self.assertEqual(
            [(part[0], target) for part, target in parts],
            [("chaos", "qualify-drivers"), ("upgrades", "qualify-simulator"), ("seeded-bugs", None)],
        )
        self.assertEqual(list(stages(["chaos", "sim"])), [(["chaos"], "qualify-simulator"), (["sim"], None)])

    def test_a_step_that_did_nothing_has_not_passed(self):
        count = Count(r"^(\d+) faults", "faults")
        self.assertEqual(count.of("1000 faults\nno 5 faults\n7 faults"), "1,007 faults")
        for log in ("", "0 faults"):
            self.assertRaises(NoEvidenceError, count.of, log)

    def test_a_run_goes_on_with_what_has_not_passed_for_the_same_subject(self):
        file, calls = self.home / "record.json", []

        def step(name, error=None):
            def run():
                calls.append(name)
                if error:
                    raise error
                return "evidence"

            return run

        work = {"a": step("a", NoEvidenceError()), "b": step("b"), "c": step("c", KeyboardInterrupt())}
        self.assertRaises(KeyboardInterrupt, run_missing, work, Record.load(file, SUBJECT, 7), file)
        record = Record.load(file, SUBJECT, 8)
        run_missing({name: step(name) for name in work}, record, file)
        self.assertEqual(("".join(calls), record.first_seed), ("abcac", 7))
        for change in ({"commit": "other"}, {"program": "other"}, {"machine": "other"}, {"times": 2}):
            self.assertEqual(Record.load(file, replace(SUBJECT, **change), 8).evidence, {})

    def test_a_missing_figure_is_named(self):
        figures = [it for it in whole_record().figures if it.name != tables.IDLE]
        self.assertRaisesRegex(NoEvidenceError, "resident, idle", tables.figure_tables, figures)

    def test_the_manual_takes_all_tables_and_keeps_its_other_text(self):
        for page in tables.PAGES:
            (self.home / page).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / page, self.home / page)
        texts = tables.regions(whole_record(), plan(1, 7, "dist"))
        self.assertRaises(NoEvidenceError, tables.write, self.home, texts | {"homeless": ""})
        tables.write(self.home, texts)
        for page in tables.PAGES:
            before, after = (ROOT / page).read_text(), (self.home / page).read_text()
            self.assertEqual(tables.REGION.sub("", after), tables.REGION.sub("", before))
            self.assertIn("`01234567`", after)
        self.assertIn("| memory of an idle server | 1.2 s | etcd: 0.51 ms |", (self.home / "README.md").read_text())
