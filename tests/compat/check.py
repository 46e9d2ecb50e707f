"""Holds the public API of every library crate against a released commit. `make compat` runs it.

usage: check.py CARGO_SEMVER_CHECKS COMMIT TARGET_DIRECTORY

cargo-semver-checks reads one crate at a time, so an item that is re-exported from another crate
looks missing to it. Here such items are copied into the rustdoc JSON of the crate that re-exports
them, and get all checks. The tool compares no types, so `signatures.py` does.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from signatures import Api, compare

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
CARGO = os.environ.get("CARGO", "cargo")

# The members of rustdoc's JSON that list the ids of an item's parts.
PARTS = {"items", "impls", "implementations", "fields", "variants", "tuple"}
IDS_PER_CRATE = 10_000_000

NEWEST_RELEASE = "61ecc64"
# Only these get new public items. `pontoon_types` is internal but for what `pontoon_api` exports.
MAY_GROW = (
    "pontoon_client::",
    "pontoon_runtime::Runtime.",
    "pontoon_wire::pontoon::v1::",
    "pontoon_types::",
    "pontoon_test",
    "pontoon_sim::",
)
# 0.2.0 was released with `impl Into<Kind>` in these. The tests of `routes` have the callers of both releases.
WIDENED_SINCE = {"ddb9ecc": ("Stated::next", "Compiled::depends_on")}


def unpack(commit, source):
    """The released tree, with today's lock file and profiles: both trees share built libraries."""
    shutil.rmtree(source, ignore_errors=True)
    source.mkdir(parents=True)
    archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
    shutil.copy(ROOT / "Cargo.lock", source)
    profiles = re.compile(r"^\[profile\..*\n(?:(?!\[).*\n)*", re.MULTILINE)
    manifest = profiles.sub("", (source / "Cargo.toml").read_text())
    manifest += "".join(profiles.findall((ROOT / "Cargo.toml").read_text()))
    # With the same version, cargo would take a crate of one tree for that of the other.
    manifest = re.sub(r'^version = ".*"', f'version = "0.0.0+{commit}"', manifest, count=1, flags=re.MULTILINE)
    (source / "Cargo.toml").write_text(manifest)


def document(source, target, out):
    """Writes the JSON of each library of a tree into `out`, which appears only when it is whole."""
    for stale in target.glob("doc/*.json"):
        stale.unlink()
    command = [CARGO, "doc", "--workspace", "--lib", "--no-deps", "--target-dir", target]
    subprocess.run(command, cwd=source, env={**os.environ, "RUSTDOC": str(HERE / "rustdoc.sh")}, check=True)
    files = sorted(target.glob("doc/*.json"))
    if not files:
        sys.exit(f"rustdoc wrote no JSON for {source}")
    crates = {file.stem: load(file, number * IDS_PER_CRATE) for number, file in enumerate(files)}
    partial = out.with_name("partial")
    for directory in (out, partial):
        shutil.rmtree(directory, ignore_errors=True)
    partial.mkdir()
    for name, crate in link(crates):
        (partial / f"{name}.json").write_text(json.dumps(crate))
    partial.rename(out)


def load(file, offset):
    """A crate with ids that no other has. The copies of blanket impls, most of a file, are left out."""
    crate = json.loads(file.read_text())
    # `internal` promises nothing, and the tool calls some traits sealed that it exports a second time.
    root = crate["index"][str(crate["root"])]["inner"]["module"]
    root["items"] = [it for it in root["items"] if crate["index"].get(str(it), {}).get("name") != "internal"]
    blanket = {it["id"] for it in crate["index"].values() if it["inner"].get("impl", {}).get("blanket_impl")}

    def shift(value, member=None):
        if isinstance(value, dict):
            return {key: shift(part, key) for key, part in value.items()}
        if isinstance(value, list):
            return [shift(it, member) for it in value if not (member in PARTS and type(it) is int and it in blanket)]
        return value + offset if type(value) is int and (member == "id" or member in PARTS) else value

    items = [shift({**it, "links": {}}) for it in crate["index"].values() if it["id"] not in blanket]
    paths = {int(key) + offset: path for key, path in crate["paths"].items()}
    return {**crate, "root": crate["root"] + offset, "index": {it["id"]: it for it in items}, "paths": paths}


def link(crates):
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


def ids(value, member=None):
    if isinstance(value, dict):
        for key, part in value.items():
            yield from ids(part, key)
    elif isinstance(value, list):
        for part in value:
            yield from ids(part, member)
    elif type(value) is int and (member == "id" or member in PARTS):
        yield value


def is_compatible(tool, old, new):
    if not new.exists():
        print(f"{old.stem}: the crate is gone", flush=True)
        return False
    command = [tool, "semver-checks", "--release-type", "minor", "--baseline-rustdoc", old, "--current-rustdoc", new]
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    print(f"{old.stem}:", "\n" + result.stdout if result.returncode else "ok", flush=True)
    return result.returncode == 0


def signature_faults(commit: str, released: Path, current: Path) -> list[str]:
    old, new = (Api({it.stem: json.loads(it.read_text()) for it in tree.iterdir()}) for tree in (released, current))
    changed, added = compare(old, new)
    widened = WIDENED_SINCE.get(commit[:7], ())
    faults = [f"{path}\n  {how}" for path, how in sorted(changed.items()) if not path.endswith(widened)]
    if commit.startswith(NEWEST_RELEASE):
        faults += [f"{path} is new: move it into `internal`" for path in added if not path.startswith(MAY_GROW)]
    return faults


def main(tool, commit, target):
    target = Path(target).resolve()
    work = target / "compat"
    commit = subprocess.check_output(["git", "rev-parse", "--short", commit], cwd=ROOT, text=True).strip()
    rust = subprocess.check_output(["rustdoc", "--version"], text=True).split()[1]
    released, current = work / f"{commit}-{rust}", work / "current"
    if not released.exists():
        unpack(commit, work / "source")
        document(work / "source", target, released)
    document(ROOT, target, current)
    faults = signature_faults(commit, released, current)
    print("\n".join(faults) or "signatures: ok", flush=True)
    broken = ["signatures"] if faults else []
    broken += [old.stem for old in sorted(released.iterdir()) if not is_compatible(tool, old, current / old.name)]
    if broken:
        sys.exit(f"not compatible with {commit}: {', '.join(broken)}")


if __name__ == "__main__":
    main(*sys.argv[1:])
