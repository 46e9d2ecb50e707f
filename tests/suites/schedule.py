"""Which suites CI runs in the time that it has left, and where `make test-all` goes on."""

import hashlib
import json
import os
import subprocess
from fnmatch import fnmatchcase
from pathlib import Path

from catalogue import Suite

# Without CI_BASE, the commits of this period before the newest count as the change.
RECENT_SECONDS = 24 * 3600


def git(*words: str) -> str:
    done = subprocess.run(["git", *words], capture_output=True, text=True, errors="replace", check=True)
    return done.stdout.strip()


def changed_files() -> list[str]:
    """All files, if the history does not reach back far enough."""
    since = int(git("log", "-1", "--format=%ct")) - RECENT_SECONDS
    base = os.environ.get("CI_BASE") or git("rev-list", "-1", f"--before=@{since}", "HEAD")
    return (git("diff", "--name-only", base) if base else git("ls-files")).splitlines()


def is_touched(suite: Suite, files: list[str]) -> bool:
    return any(fnmatchcase(file, f"{pattern}*") for pattern in suite.code for file in files)


def in_turn(suites: list[Suite], files: list[str], turn: int) -> list[Suite]:
    """The suites of the changed files, and then the others. `turn` rotates both, so each comes first at times."""

    def rotated(part: list[Suite]) -> list[Suite]:
        start = turn % len(part) if part else 0
        return part[start:] + part[:start]

    touched = [suite for suite in suites if is_touched(suite, files)]
    return rotated(touched) + rotated([suite for suite in suites if suite not in touched])


def obstacle(suite: Suite, minutes_left: float, slowness: float) -> str | None:
    """Why CI does not start a suite. `slowness` compares this machine with that of `Suite.minutes`."""
    minutes = suite.minutes * max(slowness, 1)
    return suite.by_hand or (f"takes about {minutes:.0f} minutes" if minutes > minutes_left else None)


def source_state() -> str:
    """A digest of the commit and all edits. Outside a clone, edits cannot be seen, so it never repeats."""
    try:
        digest = hashlib.sha256((git("rev-parse", "HEAD") + git("diff", "--binary", "HEAD")).encode())
        untracked = git("ls-files", "-z", "--others", "--exclude-standard")
    except (subprocess.CalledProcessError, FileNotFoundError):
        return os.urandom(16).hex()
    for file in (Path(name) for name in untracked.split("\0") if name):
        digest.update(os.fsencode(file) + (file.read_bytes() if file.is_file() else b""))
    return digest.hexdigest()


class Progress:
    """The suites that an unfinished `make test-all` has passed. They count only for the same `state`."""

    def __init__(self, path: Path, state: str) -> None:
        self.path, self.state = path, state
        try:
            stored = json.loads(path.read_text())
        except (FileNotFoundError, ValueError):
            stored = {}
        self.passed: list[str] = stored["passed"] if stored.get("state") == state else []

    def add(self, run: str) -> None:
        """`run` is a suite's name with its options."""
        self.passed.append(run)
        partial = self.path.with_suffix(".partial")
        partial.write_text(json.dumps({"state": self.state, "passed": self.passed}))
        partial.replace(self.path)

    def finish(self) -> None:
        self.path.unlink(missing_ok=True)
