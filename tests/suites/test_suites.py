"""The choice of tests, options and suites, and the report."""

import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from catalogue import STORIES, Catalogue, Prefix, Test, UsageError
from commands import check_words, run_in_order, run_until
from runner import Choice as Words
from schedule import Progress, in_turn, is_touched, obstacle
from times import Times

ROOT = Path(__file__).resolve().parents[2]
SMALL = Catalogue("""
core = {about = "", minutes = 10, stories = ["dns::answers"]}
dns = {about = "", minutes = 2, stories = ["dns::"], code = ["crates/dns"]}
slow = {about = "", minutes = 5, tests = ["sim::seeds", "mail real_"], code = ["*compat"]}
drill = {about = "", minutes = 30, target = "drill", options = ["rounds", "fuzz-seconds"]}
apps = {about = "", minutes = 1, target = "apps", arguments = "ARGS", by_hand = "needs files"}
""")
CORE, DNS, SLOW, DRILL, APPS = SMALL.suites.values()


def scratch(test):
    return Path(test.enterContext(tempfile.TemporaryDirectory()))


class FakeRunner:
    """Each suite takes its minutes on a clock that begins at zero."""

    def __init__(self, failing=(), interrupted=None):
        self.failing, self.interrupted, self.ran, self.now = failing, interrupted, [], 0

    def run(self, suites, words):
        (suite,) = suites
        if suite is self.interrupted:
            raise KeyboardInterrupt
        self.ran.append(suite.name)
        self.now += suite.minutes * 60
        return suite not in self.failing


class Choice(unittest.TestCase):
    def test_the_longest_prefix_owns_a_test_and_core_has_the_rest(self):
        for binary, name, suite in [
            (STORIES, "dns::answers_from_pods", CORE),
            (STORIES, "dns::forwards", DNS),
            (STORIES, "new_subject::works", CORE),
            ("sim::seeds", "any", SLOW),
            ("mail", "real_server", SLOW),
            ("mail", "fake_server", CORE),
        ]:
            self.assertIs(SMALL.owner(Test(binary, name)), suite, name)

    def test_only_stories_outside_core_need_all_python_clients(self):
        needs = [SMALL.needs(suites) for suites in ([CORE], [SLOW], [CORE, DNS])]
        self.assertEqual(needs, [[], [], ["venv"]])

    def test_a_prefix_without_a_test_is_stale(self):
        tests = [Test(STORIES, "dns::renamed"), Test("sim::seeds", "any"), Test("mail", "real_server")]
        self.assertEqual(SMALL.stale(tests), [Prefix(STORIES, "dns::answers")])

    def test_a_misspelt_suite_gets_a_hint(self):
        with self.assertRaisesRegex(UsageError, "Did you mean drill"):
            SMALL.named(["dril"])

    def test_options_become_variables_in_both_spellings(self):
        split = DRILL.split(["--rounds", "3", "word", "--fuzz-seconds=5", "--other"])
        self.assertEqual(split, ({"ROUNDS": "3", "FUZZ_SECONDS": "5"}, ["word", "--other"]))

    def test_a_word_that_nothing_takes_is_refused(self):
        for suites, words in [([DRILL], ["--round=3"]), ([DRILL], ["--rounds"]), ([DNS, APPS], ["word"])]:
            with self.assertRaises(UsageError):
                check_words(suites, words)
        check_words([DNS, DRILL], ["--rounds=3"])
        check_words([DNS, SLOW], ["word"])

    def test_a_filterset_narrows_a_suite_and_the_value_of_an_option_is_no_name(self):
        words = Words.of(["api::", "--stress-count", "5", "-E", "test(x)"])
        self.assertEqual(words.filters("suite"), ["api::", "-E", "(suite) & (test(x))"])
        self.assertEqual(words.options, ["--stress-count", "5"])

    def test_a_misspelt_name_beside_a_good_one_is_refused(self):
        with self.assertRaisesRegex(UsageError, "No test matches tutorail$"):
            Words.of(["dns::", "tutorail"]).check_names([Test(STORIES, "dns::answers")])


class Budget(unittest.TestCase):
    def test_changed_code_comes_first_and_each_other_suite_has_its_turn(self):
        orders = [in_turn([DNS, SLOW, DRILL, APPS], ["crates/api/src/compat.rs"], turn) for turn in range(3)]
        self.assertEqual([order[:2] for order in orders], [[SLOW, DNS], [SLOW, DRILL], [SLOW, APPS]])

    def test_no_suite_starts_that_would_end_too_late(self):
        runner = FakeRunner(failing=[SLOW])
        passed, left_out = run_until(runner, [SLOW, DRILL, APPS, DNS], lambda: 8 - runner.now / 60, 1)
        self.assertEqual((passed, runner.ran), (False, ["slow", "dns"]))
        self.assertEqual(left_out, {"drill": "takes about 30 minutes", "apps": "needs files"})

    def test_a_slow_machine_needs_more_time_and_a_fast_one_is_not_trusted(self):
        self.assertEqual([obstacle(SLOW, 9, 2), obstacle(SLOW, 4, 0.5), obstacle(SLOW, 5, 1)], ["takes about 10 minutes", "takes about 5 minutes", None])


class Resumption(unittest.TestCase):
    def run_all(self, path, state, **behaviour):
        runner = FakeRunner(**behaviour)
        return run_in_order(runner, [CORE, DNS, SLOW], [], Progress(path, state)), runner.ran

    def test_a_second_run_has_what_failed_or_was_interrupted_and_a_third_has_all(self):
        path = scratch(self) / "progress"
        with self.assertRaises(KeyboardInterrupt):
            self.run_all(path, "a", failing=[CORE], interrupted=SLOW)
        self.assertEqual(self.run_all(path, "a"), (True, ["core", "slow"]))
        self.assertEqual(self.run_all(path, "a"), (True, ["core", "dns", "slow"]))

    def test_a_pass_does_not_count_for_other_source(self):
        path = scratch(self) / "progress"
        self.assertFalse(self.run_all(path, "a", failing=[SLOW])[0])
        self.assertEqual(self.run_all(path, "b")[1], ["core", "dns", "slow"])

    def test_a_pass_does_not_count_for_other_options(self):
        path, runner = scratch(self) / "progress", FakeRunner(failing=[DNS])
        for words in (["--rounds=1"], ["--rounds=1"], []):
            run_in_order(runner, [DRILL, DNS], words, Progress(path, "a"))
        self.assertEqual(runner.ran, ["drill", "dns", "dns", "drill", "dns"])

    def test_a_damaged_file_starts_again(self):
        path = scratch(self) / "progress"
        path.write_text("{")
        self.assertEqual(self.run_all(path, "a"), (True, ["core", "dns", "slow"]))


class Report(unittest.TestCase):
    def test_it_has_phases_the_slowest_test_first_and_failures(self):
        times, junit = Times(scratch(self) / "times"), scratch(self) / "junit.xml"
        junit.write_text(
            '<testsuites><testsuite><testcase classname="a" name="quick" time="1"><failure/></testcase>'
            '<testcase classname="a" name="slow" time="90"/></testsuite></testsuites>'
        )
        times.phase("build", lambda: True)
        times.phase("tests", lambda: False)
        times.add_junit(junit)
        self.assertRegex(times.report(), r"(?s)90  a slow\n +1  a quick\n.*build\n.*tests  FAILED\n.*total\nFAILED  a quick$")


class Recipes(unittest.TestCase):
    def test_a_recipe_gets_its_options_and_can_call_make_test(self):
        clone = scratch(self)
        shutil.copytree(ROOT / "tests/suites", clone / "tests/suites")
        for included in ("tests/benches", "tests/qualify"):
            (clone / included).symlink_to(ROOT / included)
        (clone / "tests/suites/suites.toml").write_text(
            'core = {about = "the core", minutes = 1}\n'
            'drill = {about = "", minutes = 1, root = false, target = "drill", options = ["kills"]}'
        )
        (clone / "Makefile").write_text(
            f"include {ROOT}/Makefile\nneeds-python: ;\ndrill: ; echo $(KILLS) kills; $(MAKE) test ARGS=--help\n"
        )
        command = ["env", "-u", "MAKEFLAGS", "-u", "CARGO_TARGET_DIR", "make", "-s", "suite", "NAME=drill", "ARGS=--kills 2"]
        done = subprocess.run(command, cwd=clone, capture_output=True, text=True, check=False)
        self.assertIn("2 kills\nthe core\n", done.stdout, done.stderr)


class RealCatalogue(unittest.TestCase):
    suites = Catalogue.load().suites.values()

    def test_each_recipe_is_a_suite_or_only_chooses_among_their_tests(self):
        recipes = re.findall(r"^\.PHONY: (\S+)", (ROOT / "tests/suites/suites.mk").read_text(), re.MULTILINE)
        targets = {suite.target for suite in self.suites if suite.target}
        self.assertEqual(set(recipes) - {"stories", "test-long", "test-unit"}, targets)

    def test_each_path_of_code_exists(self):
        for path in {path for suite in self.suites for path in suite.code if "*" not in path}:
            self.assertTrue(any(ROOT.glob(f"{path}*")), path)

    def test_a_change_of_backups_runs_their_stories_and_the_upgrades(self):
        touched = {suite.name for suite in self.suites if is_touched(suite, ["crates/control/backups/src/records.rs"])}
        self.assertLessEqual({"backups", "upgrades"}, touched)
