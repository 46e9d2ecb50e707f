"""Seeded random sequences of everyday commands and edits, on one project.

A step is compared by whether its command succeeds, by what starts and stops, and by what `app` then sees.
"""

import random
import shlex

from busybox import IMAGE
from case import Case
from observe import Trial
from sandbox import Failure, wait_for

COUNT = 50
STEPS = 8

FILE = """\
name: @NAME@
x-base: &base {image: "@IMAGE@:plain", restart: unless-stopped}
services:
  app:
    <<: *base
    # The table's row "`up`, `down`, `stop`": two tags of one image would replace no pod.
    build: {context: ., args: {TAG: "${TAG}"}}
    image: example.test/@NAME@:${TAG}
    command: serve @NAME@/app
    environment: {VALUE: "${VALUE}"}
    depends_on: [db]
    volumes: ["./conf:/conf:ro", "files:/files", /anonymous]
  db: {<<: *base, command: serve @NAME@/db, volumes: ["rows:/data"]}
  task: {<<: *base, restart: "no", profiles: [tools], volumes: ["files:/files", "rows:/data"]}
volumes: {files: {}, rows: {}}
"""
EXTRA = 'services: {extra: {image: "@IMAGE@:plain", command: serve @NAME@/extra, restart: unless-stopped}}\n'
START = {".env": "TAG=v1\nVALUE=first\n", "conf": "first\n", "code": "first\n", "Dockerfile": f"FROM {IMAGE}:plain\nARG TAG\nENV TAG=$TAG\nCOPY code /\n"}

COMMANDS = (
    "up", "up", "up db", "up --build", "up --force-recreate", "up -V app", "up --remove-orphans", "up --no-recreate",
    "compose stop", "compose stop app", "compose start", "compose restart", "compose restart app",
    "compose down", "compose down -v", "compose rm -fsv app >&2", "compose build >&2",
    "compose run --rm -T task sh -c 'echo $0 >>/data/rows; cat /data/rows' $PHASE",
    "echo $PHASE >sent; compose cp sent app:/files/sent >&2",
    "compose cp db:/data/rows got >&2; cat got",
    "compose ls -aq --filter name=@NAME@",
)
EDITS = (
    "sed -i s/^VALUE=.*/VALUE=$PHASE/ .env",
    "sed -i -e s/^TAG=v1/TAG=v2/ -e t -e s/^TAG=v2/TAG=v1/ .env",
    "echo $PHASE >conf",
    "echo $PHASE >code",
    "if [ -e compose.override.yaml ]; then rm compose.override.yaml; else cp extra compose.override.yaml; fi",
)
PROBES = {
    "settings": "cat /conf /code; variables | grep -e VALUE -e TAG",
    "files": "keep /files/log; cat /files/sent 2>/dev/null || true",
    "layer": "keep /layer",
    "anonymous": "keep /anonymous/log",
}


def sequences() -> list[Case]:
    return [sequence(seed) for seed in range(1, COUNT + 1)]


def sequence(seed: int) -> Case:
    """After a first `up`, each step is a command. Every second one or so comes after an edit."""
    name, dice = f"random-{seed:02}", random.Random(seed)

    def filled(text: str) -> str:
        return text.replace("@NAME@", name).replace("@IMAGE@", IMAGE)

    steps = ["up"]
    for _ in range(STEPS):
        edit = f"{dice.choice(EDITS)}; " if dice.random() < 0.5 else ""
        steps.append(filled(edit + dice.choice(COMMANDS)))
    return Case(name, {"compose.yaml": filled(FILE), "extra": filled(EXTRA), **START}, steps=steps)


class Sequence(Trial):
    def play_all(self) -> None:
        self.write_files()
        # The table's row "anonymous volumes": Docker leaves them behind at `down`.
        is_renewed = True
        for number, command in enumerate(self.case.steps):
            self.phase = f"step{number}"
            is_renewed = command.endswith(("-V app", "down -v")) or (is_renewed and not command.endswith("down"))
            self.step(command, PROBES if is_renewed else {key: it for key, it in PROBES.items() if key != "anonymous"})
        self.shell("compose down --volumes --remove-orphans")

    def step(self, command: str, probes: dict[str, str]) -> None:
        earlier = len(self.events)
        output = self.shell(f"set +e; (set -e; {command}); [ $? = 0 ] || echo failed")
        try:
            wait_for("the containers to settle", self.has_settled, 60)
        except Failure as failure:
            raise Failure(f"{failure} after {shlex.quote(command)}; ps: {self.states()}; journal: {self.events}") from failure
        seen = {"output": " ".join(output.split()) or "none", "states": self.states()}
        for service in ("app", "db", "extra"):
            seen[f"starts of {service}"] = " ".join(event for name, event in self.events[earlier:] if name == service) or "none"
        if self.running()["app"]:
            seen |= self.probe("inside", probes)
        self.record.seen |= {f"{self.phase} ({command})/{name}": value for name, value in seen.items()}
