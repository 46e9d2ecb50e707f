"""Reads the cases. To add one, add a document to a file in cases/:

    ---
    name: named-volume
    services:
      app: {<<: *app, volumes: ["data:/data"], user: "{{0|0:50}}"}
    volumes: {data: {}}
    x-test:
      inside: {data: keep /data/log}

The text above `x-test` is the compose file. The keys of `x-test` are the fields of `Case`.
`{{OLD|NEW}}` changes at the edit. `*NAME` is a service that runs serve.sh and restarts. The service
`app` is the one that crashes, and the edit changes the command of `*app`. Cases share a machine, so
each publishes its own ports.
"""

import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped, unused-ignore]
from busybox import ARCHITECTURE, IMAGE
from sandbox import Failure


@dataclass(frozen=True)
class Allowance:
    """A known difference: the subject of its row in the table, and what Pontoon shows."""

    row: str
    pontoon: str


@dataclass(frozen=True)
class Case:
    name: str
    # By their paths in the project's directory.
    files: dict[str, str]
    # Probes by name: scripts that run in `app`, on the machine, and on its neighbour. They can call
    # probes.sh, and on the machine `compose`. Each must succeed, print something, and bear repeating.
    inside: dict[str, str] = field(default_factory=dict)
    machine: dict[str, str] = field(default_factory=dict)
    outside: dict[str, str] = field(default_factory=dict)
    # By phase, scripts that replace its usual command. What they print is compared.
    commands: dict[str, str] = field(default_factory=dict)
    # The commands of a random sequence, in place of the phases.
    steps: list[str] = field(default_factory=list)
    # Services that do not report to the journal.
    offline: list[str] = field(default_factory=list)
    # By `PHASE/PROBE`, which may have wildcards.
    differs: dict[str, Allowance] = field(default_factory=dict)

    def texts(self, is_edited: bool) -> dict[str, str]:
        choice = r"\2" if is_edited else r"\1"
        return {name: re.sub(r"(?s)\{\{(.*?)\|(.*?)\}\}", choice, text) for name, text in self.files.items()}

    def model(self) -> Any:
        return yaml.safe_load(self.texts(is_edited=False)["compose.yaml"])


def read_cases() -> list[Case]:
    cases: dict[str, Case] = {}
    for path in sorted(Path(__file__).with_name("cases").glob("*.yaml")):
        for document in path.read_text().split("---\n")[1:]:
            try:
                case = parse(document)
            except (yaml.YAMLError, TypeError) as error:
                raise Failure(f"{path}, {document.splitlines()[0]}: {error}") from error
            if cases.setdefault(case.name, case) is not case:
                raise Failure(f"{path}: there are two cases named {case.name}")
    return list(cases.values())


def parse(document: str) -> Case:
    text, _, settings = document.replace("@ARCHITECTURE@", ARCHITECTURE).partition("x-test:\n")
    name = text.splitlines()[0].removeprefix("name: ")
    for service in sorted(set(re.findall(r" \*(\w+)", text))):
        command = f"serve {name}/{service}" + (" {{old|new}}" if service == "app" else "")
        text = f"x-{service}: &{service} {{image: {IMAGE}:plain, command: {command}, restart: unless-stopped}}\n{text}"
    fields = yaml.safe_load(settings) or {}
    files = {"compose.yaml": text, **fields.pop("files", {})}
    differs = {pattern: Allowance(**it) for pattern, it in fields.pop("differs", {}).items()}
    return Case(name, files, differs=differs, **fields)
