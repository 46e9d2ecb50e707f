"""Follows a page of the manual as its reader would: block by block, as it is written.

- An `sh` block runs in bash, and must succeed. A comment such as `# On n2, as root:` names the machine of
  the lines below it. So do "every machine", "every server" and the keys of `PLACES`. The default is the
  laptop. Exported variables last for the page.
- Each line of a `text` block must be a line of the output of the `sh` block before it. `...` stands for
  any text. That `sh` block is repeated until this holds, so it must be harmless to repeat.
- Any other block with a first line such as `# compose.yaml` is that file, beside the next commands.
  Without such a line, the scenario must declare it an illustration.

The reader does two things by hand: TOKEN becomes the join token that was printed last, and a command
whose comment has the word "asks" gets a terminal and the answer "yes".
"""

import os
import re
from collections import deque
from dataclasses import dataclass
from pathlib import Path

from lab import PATIENCE_SECONDS, Computer, Lab
from sandbox import Failure, wait_for

PLACES = {"your laptop": "laptop", "Ann's laptop": "ann", "the CI job": "ci"}
PLACE = re.compile(r"^# (?:On|In) ([^,:\n]+).*:\n", re.MULTILINE)
FILE_NAME = re.compile(r"# (\S+\.\w+)\n")
JOIN_TOKEN = re.compile(r"pontoon\.(?:server|agent)\.\S+")


@dataclass(frozen=True)
class Block:
    heading: str
    language: str
    text: str


def parse(page: str) -> list[Block]:
    blocks, heading = [], ""
    for title, language, text in re.findall(r"^#+ ([^\n]+)|^```(\w*)\n(.*?)^```$", page, re.MULTILINE | re.DOTALL):
        if title:
            heading = title
        else:
            blocks.append(Block(heading, language, text))
    if page.count("```") != 2 * len(blocks):
        raise Failure("a block of code is indented, or is not closed")
    return blocks


def missing_lines(expected: str, output: str) -> list[str]:
    lines = [" ".join(line.split()) for line in output.splitlines()]

    def is_shown(line: str) -> bool:
        pattern = ".*".join(re.escape(" ".join(part.split())) for part in line.split("..."))
        return any(re.fullmatch(pattern, shown) for shown in lines)

    return [line for line in expected.splitlines() if not is_shown(line)]


class Reader:
    def __init__(self, page: Path, lab: Lab) -> None:
        self.lab = lab
        self.unread = deque(parse(page.read_text()))
        self._transcript = lab.logs / "transcript.txt"
        self._files: dict[str, str] = {}
        self._token = "TOKEN"

    def follow(self, until: str | None = None) -> None:
        """Goes on to the end, or stops before the first block that has `until` in its heading or text."""
        while self.unread:
            if until and until in f"{self.unread[0].heading}\n{self.unread[0].text}":
                return
            block = self.unread.popleft()
            if block.language == "sh" and self.unread and self.unread[0].language == "text":
                self._check(block.text, self.unread.popleft().text)
            elif block.language == "sh":
                self._run(block.text)
            elif name := FILE_NAME.match(block.text):
                self._files[name[1]] = block.text
            else:
                raise Failure(f"this block is neither commands, their output nor a file:\n{block.text}")
        if until:
            raise Failure(f"no further block has {until!r}")

    def pass_illustration(self, words: str) -> None:
        """Goes on to the block that has these words, and leaves it out."""
        self.follow(until=words)
        self.unread.popleft()

    def _check(self, commands: str, expected: str) -> None:
        problem = ""

        def matches() -> bool:
            nonlocal problem
            try:
                output = self._run(commands)
            except Failure as failure:
                problem = str(failure)
                return False
            missing = missing_lines(expected, output)
            problem = f"{missing} is not in the output of:\n{commands}{output}"
            return not missing

        try:
            wait_for("the page's output", matches, PATIENCE_SECONDS)
        except Failure as failure:
            raise Failure(f"{failure}: {problem}") from None

    def _run(self, commands: str) -> str:
        parts = ["your laptop", *PLACE.split(commands)]
        return "".join(
            self._type(machine, re.sub(r"\bTOKEN\b", self._token, script))
            for place, script in zip(parts[::2], parts[1::2], strict=True) if script.strip()
            for machine in self._machines(place)
        )

    def _machines(self, place: str) -> list[Computer]:
        if place in PLACES:
            return [self.lab.desk(PLACES[place])]
        names = {"every machine": list(self.lab.machines), "every server": self.lab.servers}.get(place, [place])
        if not set(names) <= set(self.lab.machines):
            raise Failure(f"the scenario has no machine for {place!r}")
        return [self.lab.machines[name] for name in names]

    def _type(self, machine: Computer, script: str) -> str:
        while self._files:
            machine.write(*self._files.popitem())
        keyboard, terminal = os.openpty()
        try:
            questions = len(re.findall(r"# .*\basks\b", script))
            os.write(keyboard, b"yes\n" * questions)
            session = f"""exec 2>&1 <{os.ttyname(terminal) if questions else "/dev/null"}
                [ ! -e ~/.session ] || . ~/.session\n{script}\nexport -p >~/.session"""
            done = machine.run("bash", "-eo", "pipefail", "-c", session, cwd=machine.user, timeout=PATIENCE_SECONDS, check=False)
        finally:
            os.close(keyboard)
            os.close(terminal)
        record = f"--- on {machine.hostname}\n{script.strip()}\n--- exit code {done.returncode}\n{done.stdout}{done.stderr}\n"
        with self._transcript.open("a") as transcript:
            transcript.write(record)
        if done.returncode:
            raise Failure(f"\n{record}")
        if token := JOIN_TOKEN.search(done.stdout):
            self._token = token[0]
        return done.stdout
