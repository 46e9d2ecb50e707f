"""Holds the signatures of all library crates against those of the newest release. `make released-api` runs it.

usage: released.py TARGET_DIRECTORY

It compiles nothing that `make test` has not compiled: `released.json.xz` has the signatures of the
release, and rustdoc reads today's libraries as they are built. `make compat` derives that file from
the released commit, and adds the rules of cargo-semver-checks.
"""

import json
import lzma
import subprocess
import sys
from pathlib import Path

from rustdoc_json import HERE, document_built, read_api
from signatures import Api, Surface, compare_with

STORED = HERE / "released.json.xz"
# Only these get new public items, among them the tools of tests. `pontoon_types` is internal but for what `pontoon_api` exports.
MAY_GROW = (
    "pontoon_client::",
    "pontoon_runtime::Runtime.",
    "pontoon_wire::pontoon::v1::",
    "pontoon_types::",
    "pontoon_test",
    "pontoon_sim::",
    "pontoon_fixtures::",
    "pontoon_launcher::",
    "pontoon_campaign::",
)


def rust_version() -> str:
    """Such as 1.100. rustdoc's JSON, and so the text of a signature, changes with it."""
    return subprocess.check_output(["rustdoc", "--version"], text=True).split()[1].rsplit(".", 1)[0]


def store(surface: Surface) -> None:
    signatures = {path: sorted(texts) for path, texts in surface.signatures.items()}
    stored = {"rust": rust_version(), "types": surface.types, "signatures": signatures}
    STORED.write_bytes(lzma.compress(json.dumps(stored, indent=0, sort_keys=True).encode()))


def stored() -> Surface:
    content = json.loads(lzma.decompress(STORED.read_bytes()))
    if content["rust"] != rust_version():
        sys.exit(f"{STORED.name} is for Rust {content['rust']}: run `make compat UPDATE=1` with Rust {rust_version()}")
    return Surface(content["types"], {path: set(texts) for path, texts in content["signatures"].items()})


def faults(released: Surface, current: Api) -> list[str]:
    changed, added = compare_with(released, current)
    found = [f"{path}\n  {how}" for path, how in sorted(changed.items())]
    return found + [f"{path} is new: move it into `internal`" for path in added if not path.startswith(MAY_GROW)]


def main(target: Path) -> None:
    released, current = stored(), target / "compat/current"
    document_built(current)
    if found := faults(released, read_api(current)):
        sys.exit("\n".join([*found, "The released API has changed. CONTRIBUTING.md says how to keep it."]))
    print(f"released API: all {len(released.signatures)} signatures hold")


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
