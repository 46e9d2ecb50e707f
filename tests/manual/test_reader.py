"""The reader notices a page that is wrong."""

import tempfile
import tomllib
import unittest
from pathlib import Path
from types import SimpleNamespace

from lab import HERE
from reader import Block, Reader, missing_lines, parse
from sandbox import Failure
from scenarios import SCENARIOS


class Pages(unittest.TestCase):
    def reader(self, text):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (directory / "page.md").write_text(text)
        return Reader(directory / "page.md", SimpleNamespace(logs=directory, machines={}, servers=[]))

    def test_a_comment_in_a_block_is_not_a_heading(self):
        page = "# Task\n```sh\n# On n1:\nls\n```\n```text\nfile\n```\n"
        self.assertEqual(parse(page), [Block("Task", "sh", "# On n1:\nls\n"), Block("Task", "text", "file\n")])

    def test_no_block_is_skipped_in_silence(self):
        for page in ["- A list:\n  ```sh\n  ls\n  ```\n", "```console\n$ ls\n```\n", "```text\nof no command\n```\n"]:
            with self.assertRaises(Failure, msg=page):
                self.reader(page).follow()

    def test_a_machine_that_does_not_exist_is_refused(self):
        with self.assertRaisesRegex(Failure, "no machine for 'n9'"):
            self.reader("```sh\n# On n9, as root:\nls\n```\n").follow()

    def test_only_spaces_and_dots_may_differ_from_the_output(self):
        output = "n1     NotReady   5s\nn2     Ready      1s\n"
        self.assertEqual(missing_lines("n1 Ready ...\nn2 Ready ...\nn2 Ready\n", output), ["n1 Ready ...", "n2 Ready"])

    def test_a_change_of_any_page_chooses_the_suite(self):
        code = tomllib.loads((HERE.parent / "suites/suites.toml").read_text())["manual"]["code"]
        self.assertEqual({path for path in code if path.startswith("docs/")}, {f"docs/guides/{page}.md" for page in SCENARIOS})
