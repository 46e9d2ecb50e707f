"""Runs the commands of the manual's task pages as they are written, each page on new simulated machines.

reader.py says how a page is read, and scenarios.py what its reader has before and must have afterwards.
OUT/PAGE then has transcript.txt, with the page's commands and their output, and the logs of each machine.

It needs root, and the Debian packages of `deploy/packages.sh manual`. Machines have their own /var, so the
project and OUT must be elsewhere, or in /var/tmp.
"""

import argparse
import shutil
import signal
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from lab import HERE, Lab, copy_tools
from reader import Reader
from sandbox import Failure
from scenarios import SCENARIOS

GUIDES = HERE.parents[1] / "docs/guides"


class Options(argparse.Namespace):
    pages: list[str]
    program: Path
    kubectl: Path
    rclone: Path
    out: Path


def parse_options() -> Options:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("pages", nargs="*", metavar="PAGE", default=list(SCENARIOS), help="such as firewall; default: all")
    parser.add_argument("--program", type=Path, required=True, help="pontoon")
    parser.add_argument("--kubectl", type=Path, required=True)
    parser.add_argument("--rclone", type=Path, required=True, help="1.65 or later, which serves S3")
    parser.add_argument("--out", type=Path, required=True, help="a directory for logs")
    options = parser.parse_args(namespace=Options())
    for page in options.pages:
        if page not in SCENARIOS:
            parser.error(f"{page} is not one of: {', '.join(SCENARIOS)}")
    for path in (options.program, options.kubectl, options.rclone):
        if not path.is_file():
            parser.error(f"there is no program at {path}")
    return options


def passes(page: str, scratch: Path, logs: Path) -> bool:
    shutil.rmtree(logs, ignore_errors=True)
    (scratch / page).mkdir(exist_ok=True)
    began = time.monotonic()
    try:
        with ExitStack() as stack:
            lab = Lab(stack, scratch / "tools", scratch / page, logs)
            reader = Reader(GUIDES / f"{page}.md", lab)
            SCENARIOS[page](lab, reader)
            if reader.unread:
                raise Failure(f"the scenario ends before this block:\n{reader.unread[0].text}")
    except Failure as failure:
        print(f"FAILED {page}: {failure}\nThe logs are in {logs}", flush=True)
        return False
    print(f"ok     {page} ({time.monotonic() - began:.0f} s)", flush=True)
    return True


def main() -> None:
    options = parse_options()
    # An exception removes the machines' files and cgroups.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    began = time.monotonic()
    # Machines share /var/tmp with the host.
    with tempfile.TemporaryDirectory(prefix="manual-", dir="/var/tmp") as name:
        scratch = Path(name)
        scratch.chmod(0o755)
        copy_tools(scratch / "tools", pontoon=options.program, kubectl=options.kubectl, rclone=options.rclone)
        passing = sum(passes(page, scratch, options.out / page) for page in options.pages)
    print(f"{passing} of {len(options.pages)} pages passed in {(time.monotonic() - began) / 60:.1f} minutes")
    sys.exit(passing < len(options.pages))


if __name__ == "__main__":
    main()
