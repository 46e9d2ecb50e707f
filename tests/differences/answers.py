"""Whole answers and watch events of every built-in kind, beside those of a kube-apiserver.

Each seed goes through its life. Then each of its fields is removed or set to a zero value in a dry
run, because Go's encoding treats those in its own way.
"""

import contextlib
import re
from collections.abc import Iterator
from typing import Any

import validation
from report import Report
from servers import Server, root
from validation import NAMESPACE

# What a server chooses. Only the type of such a value is compared.
CHOSEN = {"uid", "resourceVersion", "clusterIP", "clusterIPs", "nodePort", "healthCheckNodePort", "token"}
TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{6})?Z")
GENERATED = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?<=kube-api-access-)\w{5}")
METADATA = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"
TABLE = "application/json;as=Table;g=meta.k8s.io;v=v1"

# Kinds that are answered and never stored.
ATTRIBUTES = {"resourceAttributes": {"verb": "get", "resource": "pods", "namespace": NAMESPACE}}
REVIEWS: list[tuple[str, str, dict[str, Any]]] = [
    ("authentication.k8s.io/v1", "TokenReview", {"spec": {"token": "wrong"}}),
    ("authentication.k8s.io/v1", "SelfSubjectReview", {}),
    ("authorization.k8s.io/v1", "SubjectAccessReview", {"spec": {"user": "nobody", **ATTRIBUTES}}),
    ("authorization.k8s.io/v1", "LocalSubjectAccessReview", {"spec": {"user": "nobody", **ATTRIBUTES}}),
    ("authorization.k8s.io/v1", "SelfSubjectAccessReview", {"spec": ATTRIBUTES}),
    ("authorization.k8s.io/v1", "SelfSubjectRulesReview", {"spec": {"namespace": NAMESPACE}}),
]


def comparable(value: Any, is_chosen: bool = False) -> Any:
    """The value without what two servers of the same program would not agree on."""
    match value:
        case dict():
            plain = {GENERATED.sub("ID", key): comparable(it, key in CHOSEN) for key, it in value.items()}
            if value.get("kind") == "Status" and "message" in value:
                plain["message"] = "text"
            if "cells" in value:
                plain["cells"] = [type(it).__name__ for it in value["cells"]]
            if "priority" in value and "description" in value:
                plain["description"] = "text"
            return plain
        case list():
            return [comparable(it, is_chosen) for it in value]
        case str() | int() if is_chosen and value:
            return type(value).__name__
        case str():
            return GENERATED.sub("ID", TIME.sub(lambda it: "MICROTIME" if it[1] else "TIME", value))
    return value


def without_controllers(theirs: Any, ours: Any) -> None:
    """Pontoon's controllers run, and Kubernetes' do not. Takes the fields that they have written out of both."""
    if not isinstance(theirs, dict) or not isinstance(ours, dict):
        return
    for pair in zip(*(it.get("items") or it.get("rows") or [] for it in (theirs, ours)), strict=False):
        without_controllers(*pair)
    without_controllers(theirs.get("object"), ours.get("object"))
    written = [it["metadata"].get("managedFields", []) for it in (theirs, ours) if "metadata" in it]
    for entry in [entry for entries in written for entry in entries if entry["manager"] != "differences"]:
        for answer, entries in zip((theirs, ours), written, strict=True):
            if entry in entries:
                entries.remove(entry)
            remove(answer, entry["fieldsV1"])
            if "f:status" in entry["fieldsV1"]:
                answer.pop("status", None)
                entries[:] = [it for it in entries if it.get("subresource") != "status"]


def remove(value: Any, fields: dict[str, Any]) -> None:
    for name, inner in fields.items():
        if isinstance(value, dict) and name[2:] in value:
            remove(value[name[2:]], inner)
            if not value[name[2:]] or not any(key.startswith("f:") for key in inner):
                del value[name[2:]]


class Comparison:
    def __init__(self, both: list[Server], report: Report, subject: str) -> None:
        self.both, self.report, self.subject = both, report, subject

    def note(self, occasion: str, theirs: Any, ours: Any) -> None:
        without_controllers(theirs, ours)
        self.report.compare(self.subject, occasion, comparable(theirs), comparable(ours))

    def ask(self, occasion: str, method: str, path: str, body: Any = None, accept: str = "application/json") -> None:
        (their_code, theirs), (our_code, ours) = (server.ask(method, path, body, accept) for server in self.both)
        if their_code == our_code:
            self.note(occasion, theirs, ours)
        else:
            self.note(occasion, {"code": their_code}, {"code": our_code})

    def life(self, seed: dict[str, Any], collection: str) -> None:
        name = seed["metadata"]["name"]
        path, named = f"{collection}/{name}", f"{collection}?fieldSelector=metadata.name%3D{name}"
        resources = self.both[0].require("GET", root(seed["apiVersion"]))["resources"]
        subresources = {it["name"].removeprefix(collection.rsplit("/", 1)[1]) for it in resources}
        self.ask("get what is not there", "GET", path)
        self.ask("empty list", "GET", named)
        self.ask("empty table", "GET", named, accept=TABLE)
        with contextlib.ExitStack() as stack:
            watches = [stack.enter_context(server.watch(named)) for server in self.both]
            self.ask(f"create {name}", "POST", collection, seed)
            self.event("ADDED", watches)
            self.ask(f"create {name} again", "POST", collection, seed)
            self.ask(f"patch {name}", "PATCH", path, {"metadata": {"labels": {"changed": "yes"}}})
            self.event("MODIFIED", watches)
            if "status" in seed:
                self.ask(f"status of {name}", "PATCH", f"{path}/status", {"status": seed["status"]})
            if "/scale" in subresources:
                self.ask(f"scale of {name}", "GET", f"{path}/scale")
            for form, accept in (("get", "application/json"), ("metadata of", METADATA), ("table of", TABLE)):
                self.ask(f"{form} {name}", "GET", path, accept=accept)
            self.ask(f"list with {name}", "GET", named)
            self.ask(f"delete {name}", "DELETE", f"{path}?dryRun=All")
            if self.subject != "v1/Namespace":
                for server in self.both:
                    end(server, path)
                self.event("DELETED", watches)

    def event(self, kind: str, watches: list[Iterator[Any]]) -> None:
        def is_awaited(event: Any) -> bool:
            is_changed = "changed" in event["object"]["metadata"].get("labels", {})
            return event["type"] == kind and (is_changed or kind == "ADDED")

        self.note(f"watch event {kind}", *(next(filter(is_awaited, watch)) for watch in watches))

    def zero_values(self, seed: dict[str, Any]) -> None:
        for request in validation.requests(self.both, seed):
            if request.verb != "update" and request.mutation.value in (None, "", 0, [], {}, [{}]):
                answers = [server.ask(request.method, request.path, request.body) for server in self.both]
                if all(200 <= code < 300 for code, _ in answers):
                    change = " ".join(map(str, request.mutation.operation().values()))
                    self.note(f"{seed['metadata']['name']}: {change}", answers[0][1], answers[1][1])


def end(server: Server, path: str) -> None:
    """Deletes an object, whatever holds it."""
    server.require("DELETE", f"{path}?gracePeriodSeconds=0&propagationPolicy=Background")
    if server.ask("GET", path)[1].get("metadata", {}).get("finalizers"):
        server.ask("PATCH", path, {"metadata": {"finalizers": None}})


def compare(both: list[Server], kinds: list[str], report: Report) -> None:
    validation.prepare(both)
    for seed in validation.seeds(kinds):
        comparison = Comparison(both, report, f"{seed['apiVersion']}/{seed['kind']}")
        collection = both[0].collection(seed["apiVersion"], seed["kind"], NAMESPACE)
        # The garbage collector would delete a seed whose owner does not exist.
        seed["metadata"].pop("ownerReferences", None)
        comparison.life({key: value for key, value in seed.items() if key != "vary"}, collection)
        comparison.zero_values(seed)
    if kinds:
        return
    for api_version, kind, body in REVIEWS:
        body = {"apiVersion": api_version, "kind": kind, **body}
        path = both[0].collection(api_version, kind, NAMESPACE)
        Comparison(both, report, f"{api_version}/{kind}").ask("create", "POST", path, body)
    path = f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts/default/token"
    token = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {"audiences": ["web"]}}
    Comparison(both, report, "authentication.k8s.io/v1/TokenRequest").ask("create", "POST", path, token)
