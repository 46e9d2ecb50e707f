"""Which requests a kube-apiserver and Pontoon refuse, and for which fields.

Each request changes one field of an object of seeds.yaml, as a dry run: in a creation, in an update,
or in an update of the status. Two answers agree when they have the same code and the same fields in error.
"""

import collections
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import servers
import yaml
from mutations import Mutation, Schemas

NAMESPACE = "seeds"
LEAST_AGREEMENT = 0.995


class Request(NamedTuple):
    verb: str
    mutation: Mutation
    method: str
    path: str
    body: Any


def outcome(code: int, answer: Any) -> tuple[int, tuple[str, ...]]:
    causes = answer.get("details", {}).get("causes", []) if code == 422 else []
    # Kubernetes 1.34 doubles a step in the paths of a RuntimeClass, and 1.36 does not.
    fields = {cause.get("field", "").replace("tolerations.tolerations", "tolerations") for cause in causes}
    return code, tuple(sorted(fields))


def seeds(kinds: list[str]) -> list[dict[str, Any]]:
    """Those of these kinds, or all."""
    known = yaml.safe_load(Path(__file__).with_name("seeds.yaml").read_text())
    if unknown := set(kinds) - {seed["kind"] for seed in known}:
        raise SystemExit(f"there is no seed of {', '.join(sorted(unknown))}")
    return [seed for seed in known if not kinds or seed["kind"] in kinds]


def require(both: list[servers.Server], method: str, path: str, body: Any) -> None:
    for server in both:
        server.require(method, path, body)


def prepare(both: list[servers.Server]) -> None:
    require(both, "POST", "/api/v1/namespaces", {"metadata": {"name": NAMESPACE}})
    require(both, "POST", f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts", {"metadata": {"name": "default"}})


def requests(both: list[servers.Server], seed: dict[str, Any]) -> Iterator[Request]:
    """Creations come before the seed is stored, and updates after."""
    group, _, version = seed["apiVersion"].rpartition("/")
    collection = both[0].collection(seed["apiVersion"], seed["kind"], NAMESPACE)
    schemas = Schemas(both[0].require("GET", f"/openapi/v3{servers.root(seed['apiVersion'])}"))
    # `vary` names the parts of a seed that no other seed of its kind has.
    parts = [tuple(part.split(".")) for part in seed.pop("vary", [])]
    changes = list(schemas.mutations(schemas.of_kind(group, version, seed["kind"]), seed))
    if parts:
        changes = [it for it in changes if any(tuple(map(str, it.path[: len(part)])) == part for part in parts)]
    main = [it for it in changes if it.path[0] != "status"]
    for it in main:
        yield Request("create", it, "POST", f"{collection}?dryRun=All", it.applied(seed))
    require(both, "POST", collection, seed)
    path = f"{collection}/{seed['metadata']['name']}"
    for it in main:
        if it.path[0] != "metadata" or it.path[1:2] in (("labels",), ("annotations",), ("finalizers",)):
            yield Request("update", it, "PATCH", f"{path}?dryRun=All", [it.operation()])
    if "status" in seed:
        require(both, "PATCH", f"{path}/status", [Mutation("add", ("status",), seed["status"]).operation()])
        for it in changes:
            if it.path[0] == "status":
                whole = Mutation("add", ("status",), it.applied(seed).get("status", {}))
                yield Request("status", it, "PATCH", f"{path}/status?dryRun=All", [whole.operation()])


def compare(both: list[servers.Server], kinds: list[str], report: Path) -> bool:
    """Whether enough answers agree."""
    prepare(both)
    asked: collections.Counter[str] = collections.Counter()
    differing: collections.Counter[str] = collections.Counter()
    unanswered = 0
    with report.open("w") as lines:
        for seed in seeds(kinds):
            kind = seed["kind"]
            for request in requests(both, seed):
                answers = [server.ask(request.method, request.path, request.body) for server in both]
                if answers[0][0] == 0 and answers[1][0] != 0:
                    unanswered += 1
                    continue
                asked[kind] += 1
                if outcome(*answers[0]) != outcome(*answers[1]):
                    differing[kind] += 1
                    told = [[*outcome(code, answer), answer.get("message")] for code, answer in answers]
                    case = {"kind": kind, "seed": seed["metadata"]["name"], "verb": request.verb}
                    case |= request.mutation.operation() | {"kubernetes": told[0], "pontoon": told[1]}
                    print(json.dumps(case), file=lines, flush=True)
    for kind, count in differing.most_common():
        print(f"{kind:36} {count:5} of {asked[kind]:5} differ")
    print(f"Not counted: {unanswered} requests on which Kubernetes closed the connection.")
    agreeing = asked.total() - differing.total()
    print(f"{agreeing} of {asked.total()} answers agree ({agreeing / asked.total():.2%}). The others are in {report}")
    return agreeing / asked.total() >= LEAST_AGREEMENT
