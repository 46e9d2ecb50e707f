"""Changes of one field of a valid object, chosen by the field's type in Kubernetes' OpenAPI."""

import copy
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

Path = tuple[str | int, ...]

TEXTS = ["", "a", "Not valid!", "a.b", "a/b", "../a", "/a", "1", "1a", "a" * 64, "a" * 300, "10.0.0.1", "*"]
NUMBERS = [-1, 0, 1, 101, 65536, 2147483647]
BY_TYPE_NAME: dict[str, list[Any]] = {
    "Quantity": ["-1", "0", "1m", "1", "1.5", "1Ti"],
    "IntOrString": [-1, 0, 1, 65536, "", "a", "1", "0%", "50%", "101%", "Not valid!"],
    "Time": ["2020-01-01T00:00:00Z", "2090-01-01T00:00:00Z"],
    "MicroTime": ["2020-01-01T00:00:00.000000Z"],
}

# The server sets them, or they address the request.
SKIPPED = {
    "apiVersion", "kind", "namespace", "uid", "resourceVersion", "selfLink", "managedFields",
    "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds", "generation",
}  # fmt: skip


@dataclass(frozen=True)
class Mutation:
    """One operation of a JSON patch."""

    op: str
    path: Path
    value: Any = None

    def operation(self) -> dict[str, Any]:
        steps = (str(step).replace("~", "~0").replace("/", "~1") for step in self.path)
        return {"op": self.op, "path": "/" + "/".join(steps), "value": self.value}

    def applied(self, whole: Any) -> Any:
        whole = parent = copy.deepcopy(whole)
        for step in self.path[:-1]:
            parent = parent[step]
        if self.op == "remove":
            del parent[self.path[-1]]
        else:
            parent[self.path[-1]] = self.value
        return whole


class Schemas:
    """The schemas of one OpenAPI v3 document."""

    def __init__(self, document: dict[str, Any]) -> None:
        self.named: dict[str, Any] = document["components"]["schemas"]

    def of_kind(self, group: str, version: str, kind: str) -> dict[str, Any]:
        wanted = [{"group": group, "version": version, "kind": kind}]
        return dict(next(it for it in self.named.values() if it.get("x-kubernetes-group-version-kind") == wanted))

    def resolved(self, schema: dict[str, Any]) -> tuple[str, dict[str, Any]]:
        reference = schema.get("allOf", [schema])[0].get("$ref")
        if reference is None:
            return "", schema
        name = reference.rsplit("/", 1)[1]
        return name.rsplit(".", 1)[1], self.named[name]

    def values(self, schema: dict[str, Any]) -> list[Any]:
        """Values of the right type, valid or not."""
        name, schema = self.resolved(schema)
        if name in BY_TYPE_NAME:
            return BY_TYPE_NAME[name]
        match schema.get("type"):
            case "string" if schema.get("format") == "byte":
                return ["", "YQ=="]
            case "string" if "enum" in schema:
                return [*schema["enum"], "", "Other"]
            case "string":
                return TEXTS
            case "integer" | "number":
                return NUMBERS
            case "boolean":
                return [True, False]
            case "array":
                return [[], *([item] for item in self.values(schema["items"])[:4])]
            case "object" if "additionalProperties" in schema:
                items = self.values(schema["additionalProperties"])
                return [{}, *({key: item} for key in ("a", "Not valid!") for item in items[:3])]
            case _:
                return [{}]

    def mutations(self, schema: dict[str, Any], value: Any, path: Path = ()) -> Iterator[Mutation]:
        """Every change of `value`, of what is in it, and of the fields that it lacks."""
        if path:
            yield Mutation("remove", path)
            yield from (Mutation("replace", path, it) for it in self.values(schema) if it != value)
        _, schema = self.resolved(schema)
        if isinstance(value, list) and value and "items" in schema:
            yield Mutation("replace", path, [*value, value[0]])
            for index, item in enumerate(value):
                yield from self.mutations(schema["items"], item, (*path, index))
        elif isinstance(value, dict) and "properties" in schema:
            for name, field in schema["properties"].items():
                if name in SKIPPED and path in ((), ("metadata",)):
                    continue
                if name in value:
                    yield from self.mutations(field, value[name], (*path, name))
                else:
                    yield from (Mutation("add", (*path, name), it) for it in self.values(field))
        elif isinstance(value, dict) and "additionalProperties" in schema:
            for name, item in value.items():
                yield from self.mutations(schema["additionalProperties"], item, (*path, name))
