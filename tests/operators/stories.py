"""Runs Argo CD and Patroni, each on a new cluster of three servers and two nodes.

The images are packed from Debian's and conda-forge's packages, and the manifests are our own.
A program's steps build on each other, so they end at the first failure. OUT/PROGRAM then has the logs
of servers, agents and pods, the objects, and what `pontoon why` said.

It needs root on Debian 12, apt's package lists, and micromamba.
"""

import argparse
import shutil
import signal
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import argocd
import patroni
from cluster import Cluster, running_cluster
from packing import Image, Packer
from sandbox import Failure

STORIES: dict[str, tuple[Image, Sequence[Callable[[Cluster], None]]]] = {
    "argocd": (argocd.IMAGE, argocd.STEPS),
    "patroni": (patroni.IMAGE, patroni.STEPS),
}


class Options(argparse.Namespace):
    names: list[str]
    program: Path
    kubectl: Path
    out: Path


def parse_options() -> Options:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="PROGRAM", default=list(STORIES), help="argocd or patroni; default: both")
    parser.add_argument("--program", type=Path, required=True, help="pontoon")
    parser.add_argument("--kubectl", type=Path, required=True)
    parser.add_argument("--out", type=Path, required=True, help="a directory for logs, and for the cache of layers")
    options = parser.parse_args(namespace=Options())
    for name in options.names:
        if name not in STORIES:
            parser.error(f"{name} is not one of: {', '.join(STORIES)}")
    for path in (options.program, options.kubectl):
        if not path.is_file():
            parser.error(f"there is no program at {path}")
    return options


def passes(name: str, options: Options) -> bool:
    image, steps = STORIES[name]
    logs, doing = options.out / name, "the start of the cluster"
    shutil.rmtree(logs, ignore_errors=True)
    try:
        with running_cluster(options.program, options.kubectl, logs) as cluster:
            archive = cluster.desk.home / "image.tar"
            Packer(options.out / "layers").write([image], "1", archive)
            cluster.pontoon("image", "load", archive)
            for step in steps:
                doing, began = step.__name__.replace("_", " "), time.monotonic()
                step(cluster)
                cluster.save_pod_logs()
                print(f"ok     {name}: {doing} ({time.monotonic() - began:.0f} s)", flush=True)
    except Failure as failure:
        print(f"FAILED {name}: {doing}: {failure}\nThe logs are in {logs}", flush=True)
        return False
    return True


def main() -> None:
    options = parse_options()
    # An exception removes the machines' files and cgroups.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    began = time.monotonic()
    passing = sum(passes(name, options) for name in options.names)
    print(f"{passing} of {len(options.names)} programs passed in {(time.monotonic() - began) / 60:.1f} minutes")
    sys.exit(passing < len(options.names))


if __name__ == "__main__":
    main()
