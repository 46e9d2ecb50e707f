#!/usr/bin/env python3
"""Prints the licences and notices of all libraries that are linked into the program.

The argument names its package. The default is pontoon.

Each text is printed once, after the libraries that have it. The script fails if a library has
neither a licence file nor a licence whose standard text is known.
"""

import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any

Package = dict[str, Any]

ROOT = Path(__file__).resolve().parent.parent
PROGRAM = sys.argv[1] if len(sys.argv) > 1 else "pontoon"
NOTICE = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
# Bundled C libraries come with programs and tests that are not linked.
NOT_LINKED = {".github", "contrib", "examples", "go-pathrs", "programs", "resources", "tests"}
# Where a library offers a choice, Pontoon does not choose the GPL.
NOT_CHOSEN = re.compile(r"GPL|(rocksdb|zstd)/COPYING$|liblz4/LICENSE$")


def cargo(*words: str) -> str:
    command = [os.environ.get("CARGO", "cargo"), *words, "--locked"]
    return subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def libraries() -> list[Package]:
    tree = cargo("tree", f"--package={PROGRAM}", "--edges=normal,no-proc-macro", "--prefix=none")
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    metadata = cargo("metadata", "--format-version=1", "--filter-platform=host-tuple")
    packages = json.loads(metadata)["packages"]
    return [it for it in packages if it["source"] and (it["name"], f"v{it['version']}") in linked]


def own_texts(package: Package) -> dict[Path, str]:
    directory = Path(package["manifest_path"]).parent
    return {
        path.relative_to(directory): path.read_text(errors="replace").strip()
        for path in sorted(directory.rglob("*"))
        if path.is_file()
        and NOTICE.match(path.name)
        and path.suffix != ".rs"
        and NOT_LINKED.isdisjoint(path.relative_to(directory).parts)
        and not NOT_CHOSEN.search(path.relative_to(directory).as_posix())
    }


def standard_text(package: Package, mit: str) -> str:
    """The text for a library that only names its licence."""
    offered = re.split(r" OR | ?/ ?", package["license"] or "")
    if "Apache-2.0" in offered:
        return (ROOT / "LICENSE").read_text().strip()
    if "MIT" in offered:
        authors = ", ".join(name.split(" <")[0] for name in package["authors"])
        return f"Copyright (c) {authors or 'the authors of ' + package['name']}\n\n{mit}"
    sys.exit(f"{package['name']} has no licence file, and its licence is {package['license']}")


def main() -> None:
    texts = [(package, own_texts(package)) for package in libraries()]
    tokio = next(own for package, own in texts if package["name"] == "tokio")[Path("LICENSE")]
    mit = tokio[tokio.index("Permission is hereby granted") :]
    users: defaultdict[str, set[str]] = defaultdict(set)
    for package, own in texts:
        found = list(own.values())
        if all(len(path.parts) > 1 for path in own):
            found.append(standard_text(package, mit))
        for text in found:
            users[text].add(f"{package['name']} {package['version']} ({package['license'] or 'see the text'})")
    xterm = (ROOT / "crates/clients/console/assets/xterm/LICENSE").read_text().strip()
    users[xterm].add("xterm.js (MIT), which is no crate: its source is Debian's package node-xterm")
    print("The program pontoon contains the libraries below, and Rust's standard library (MIT OR Apache-2.0).")
    print("The source of each is unchanged, and is at https://crates.io/crates/NAME/VERSION.")
    if PROGRAM == "pontoon":
        print("A release also contains parts of libstdc++ (GPL-3.0-or-later WITH GCC-exception-3.1).")
    for text, names in users.items():
        print("", "=" * 100, *sorted(names), "-" * 100, text, sep="\n")


if __name__ == "__main__":
    main()
