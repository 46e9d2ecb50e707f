"""Makes and reads rustdoc's JSON for all library crates.

cargo-semver-checks reads one crate at a time, so an item that is re-exported from another crate
looks missing to it. Here such items are copied into the JSON of the crate that re-exports them.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

from signatures import Api, Json

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
CARGO = shlex.split(os.environ.get("CARGO", "cargo"))
CORES = len(os.sched_getaffinity(0))

# The members of rustdoc's JSON that list the ids of an item's parts.
PARTS = {"items", "impls", "implementations", "fields", "variants", "tuple"}
IDS_PER_CRATE = 10_000_000


def document_built(out: Path) -> None:
    """Documents this tree. `cargo doc` would check all libraries first; doctests use those that are built."""
    with tempfile.TemporaryDirectory() as calls, tempfile.TemporaryDirectory() as written:
        environment = {**os.environ, "RUSTDOC": str(HERE / "record.py"), "PONTOON_CALLS": calls}
        subprocess.run([*CARGO, "test", "--workspace", "--doc", "--quiet"], cwd=ROOT, env=environment, check=True)
        with ThreadPoolExecutor(CORES) as pool:
            list(pool.map(partial(replay, out=written), Path(calls).iterdir()))
        write_linked(Path(written), out)


def replay(recorded: Path, out: str) -> None:
    """Repeats Cargo's call of rustdoc, without the options that make it run tests."""
    call = json.loads(recorded.read_text())
    arguments, given = [], iter(call["arguments"])
    for argument in given:
        if argument in ("--test-args", "--test-run-directory"):
            next(given)
        elif argument != "--test":
            arguments.append(argument)
    # The descriptors of Cargo's jobserver are closed by now.
    environment = {name: value for name, value in call["environment"].items() if "MAKEFLAGS" not in name}
    subprocess.run([HERE / "rustdoc.sh", *arguments, "-o", out], cwd=call["directory"], env=environment, check=True)


def write_linked(written: Path, out: Path) -> None:
    """Writes the JSON of each crate in `written` into `out`, which appears only when it is whole."""
    files = sorted(written.glob("*.json"))
    if not files:
        sys.exit(f"rustdoc wrote no JSON into {written}")
    with ProcessPoolExecutor(CORES) as pool:
        crates = dict(zip((file.stem for file in files), pool.map(load, files, count(0, IDS_PER_CRATE))))
    unfinished = out.with_name("partial")
    for directory in (out, unfinished):
        shutil.rmtree(directory, ignore_errors=True)
    unfinished.mkdir(parents=True)
    for name, crate in link(crates):
        (unfinished / f"{name}.json").write_text(json.dumps(crate))
    unfinished.rename(out)


def read_api(directory: Path) -> Api:
    return Api({file.stem: json.loads(file.read_text()) for file in sorted(directory.iterdir())})


def load(file: Path, offset: int) -> Json:
    """A crate with ids that no other has. The copies of blanket impls, most of a file, are left out."""
    crate = json.loads(file.read_text())
    # `internal` promises nothing, and the tool calls some traits sealed that it exports a second time.
    root = crate["index"][str(crate["root"])]["inner"]["module"]
    root["items"] = [it for it in root["items"] if crate["index"].get(str(it), {}).get("name") != "internal"]
    blanket = {it["id"] for it in crate["index"].values() if it["inner"].get("impl", {}).get("blanket_impl")}

    def shift(value: Any, member: str | None = None) -> Any:
        if isinstance(value, dict):
            return {key: shift(part, key) for key, part in value.items()}
        if isinstance(value, list):
            return [shift(it, member) for it in value if not (member in PARTS and type(it) is int and it in blanket)]
        return value + offset if type(value) is int and (member == "id" or member in PARTS) else value

    items = [shift({**it, "links": {}}) for it in crate["index"].values() if it["id"] not in blanket]
    paths = {int(key) + offset: path for key, path in crate["paths"].items()}
    return {**crate, "root": crate["root"] + offset, "index": {it["id"]: it for it in items}, "paths": paths}


def link(crates: dict[str, Json]) -> Iterator[tuple[str, Json]]:
    """Each crate, with the items that it re-exports from the others."""
    items = {key: it for crate in crates.values() for key, it in crate["index"].items()}
    paths = {key: it for crate in crates.values() for key, it in crate["paths"].items()}
    defined = {(it["kind"], *it["path"]): key for key, it in paths.items() if it["crate_id"] == 0}
    for item in items.values():
        use = item["inner"].get("use")
        if use and (path := paths.get(use["id"])) and path["crate_id"] != 0:
            use["id"] = defined.get((path["kind"], *path["path"]), use["id"])
    for name, crate in crates.items():
        index, known = dict(crate["index"]), dict(crate["paths"])
        waiting = [it["inner"]["use"]["id"] for it in index.values() if "use" in it["inner"]]
        while waiting:
            key = waiting.pop()
            if key in paths:
                known[key] = paths[key]
            if key in items and key not in index:
                index[key] = item = items[key]
                if module := item["inner"].get("module"):
                    index[key] = {**item, "inner": {"module": {**module, "is_crate": False}}}
                waiting.extend(ids(item["inner"]))
        yield name, {**crate, "index": index, "paths": known}


def ids(value: Any, member: str | None = None) -> Iterator[int]:
    if isinstance(value, dict):
        for key, part in value.items():
            yield from ids(part, key)
    elif isinstance(value, list):
        for part in value:
            yield from ids(part, member)
    elif type(value) is int and (member == "id" or member in PARTS):
        yield value
