"""Holds the public API of every library crate against a released commit. `make compat` runs it.

usage: check.py CARGO_SEMVER_CHECKS COMMIT TARGET_DIRECTORY

cargo-semver-checks compares no types, so `signatures.py` does. For the newest release, this also
checks the file that `released.py` relies on, or writes it with UPDATE=1.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import released as newest
from rustdoc_json import CARGO, HERE, ROOT, document_built, read_api, write_linked
from signatures import compare

NEWEST_RELEASE = "57797c8"
# 0.2.0 was released with `impl Into<Kind>` in these. The tests of `routes` have the callers of both releases.
WIDENED_SINCE = {"ddb9ecc": ("Stated::next", "Compiled::depends_on")}


def with_prereleases(lock: str, released: str) -> str:
    """A lock file with the pre-releases of `released`. Their successors promise nothing, but Cargo would take them."""
    start = "[[package]]\n"
    prereleases = [it for it in released.split(start)[1:] if re.search(r'^version = "[\d.]+-', it, re.MULTILINE)]
    names = tuple(it.splitlines(keepends=True)[0] for it in prereleases)
    return start.join([it for it in lock.split(start) if not it.startswith(names)] + prereleases)


def unpack(commit, source):
    """The released tree, with today's lock file and profiles: both trees share built libraries."""
    shutil.rmtree(source, ignore_errors=True)
    source.mkdir(parents=True)
    archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", source], input=archive, check=True)
    lock = source / "Cargo.lock"
    lock.write_text(with_prereleases((ROOT / "Cargo.lock").read_text(), lock.read_text()))
    profiles = re.compile(r"^\[profile\..*\n(?:(?!\[).*\n)*", re.MULTILINE)
    manifest = profiles.sub("", (source / "Cargo.toml").read_text())
    manifest += "".join(profiles.findall((ROOT / "Cargo.toml").read_text()))
    # With the same version, cargo would take a crate of one tree for that of the other.
    manifest = re.sub(r'^version = ".*"', f'version = "0.0.0+{commit}"', manifest, count=1, flags=re.MULTILINE)
    (source / "Cargo.toml").write_text(manifest)


def document(source, target, out):
    for stale in target.glob("doc/*.json"):
        stale.unlink()
    command = [*CARGO, "doc", "--workspace", "--lib", "--no-deps", "--target-dir", target]
    subprocess.run(command, cwd=source, env={**os.environ, "RUSTDOC": str(HERE / "rustdoc.sh")}, check=True)
    write_linked(target / "doc", out)


def is_compatible(tool, old, new):
    if not new.exists():
        print(f"{old.stem}: the crate is gone", flush=True)
        return False
    command = [tool, "semver-checks", "--release-type", "minor", "--baseline-rustdoc", old, "--current-rustdoc", new]
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    print(f"{old.stem}:", "\n" + result.stdout if result.returncode else "ok", flush=True)
    return result.returncode == 0


def signature_faults(commit: str, released: Path, current: Path) -> list[str]:
    old, new = read_api(released), read_api(current)
    if not commit.startswith(NEWEST_RELEASE):
        widened = WIDENED_SINCE.get(commit[:7], ())
        return [f"{path}\n  {how}" for path, how in sorted(compare(old, new)[0].items()) if not path.endswith(widened)]
    surface = old.surface()
    if os.environ.get("UPDATE"):
        newest.store(surface)
    stale = [] if newest.stored() == surface else [f"{newest.STORED.name} differs from {commit}: run `make compat UPDATE=1`"]
    return newest.faults(surface, new) + stale


def main(tool, commit, target):
    target = Path(target).resolve()
    work = target / "compat"
    commit = subprocess.check_output(["git", "rev-parse", "--short", commit], cwd=ROOT, text=True).strip()
    rust = subprocess.check_output(["rustdoc", "--version"], text=True).split()[1]
    released, current = work / f"{commit}-{rust}", work / "current"
    if not released.exists():
        unpack(commit, work / "source")
        document(work / "source", target, released)
    document_built(current)
    faults = signature_faults(commit, released, current)
    print("\n".join(faults) or "signatures: ok", flush=True)
    broken = ["signatures"] if faults else []
    broken += [old.stem for old in sorted(released.iterdir()) if not is_compatible(tool, old, current / old.name)]
    if broken:
        sys.exit(f"not compatible with {commit}: {', '.join(broken)}")


if __name__ == "__main__":
    main(*sys.argv[1:])
