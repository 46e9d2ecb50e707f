"""Sends the same requests to Kubernetes' control plane and to Pontoon, and prints where they differ.

The servers take fixed ports, so `make differences` runs this in a network namespace.
"""

import argparse
import sys
from pathlib import Path

import answers
import controllers
import openapi
import servers
import validation
from report import Report

PARTS = ["openapi", "answers", "controllers", "validation"]


def agree(part: str, both: list[servers.Server], kinds: list[str], directory: Path) -> bool:
    if part == "validation":
        return validation.compare(both, kinds, directory / "validation.jsonl")
    report = Report(part)
    match part:
        case "openapi":
            openapi.compare(both, report)
        case "answers":
            answers.compare(both, kinds, report)
        case _:
            controllers.compare(both, report)
    return report.finish(directory / f"{part}.txt")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("pontoon", type=Path)
    parser.add_argument("kube_apiserver", type=Path)
    parser.add_argument("reports", type=Path, help="the directory that gets each part's differences")
    parser.add_argument("words", nargs="*", help=f"only these parts ({', '.join(PARTS)}), and only these kinds")
    given = parser.parse_args()
    kinds = [word for word in given.words if word not in PARTS]
    validation.seeds(kinds)
    given.reports.mkdir(parents=True, exist_ok=True)
    failed = []
    for part in [it for it in PARTS if it in given.words] or (["answers", "validation"] if kinds else PARTS):
        print(f"== {part}", flush=True)
        with servers.both(given.kube_apiserver, given.pontoon, with_controllers=part == "controllers") as both:
            if not agree(part, both, kinds, given.reports):
                failed.append(part)
    if failed:
        sys.exit(f"These parts differ from Kubernetes: {', '.join(failed)}")


if __name__ == "__main__":
    main()
