"""Compares the types in two public APIs: parameters, results, bounds, fields and trait impls.

The input is rustdoc's JSON, with the ids that `check.py` makes unique across crates. A type is named
by its released public path, so it stays the same type when its definition moves.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

Json = dict[str, Any]

# The compiler implements these, and no program names them.
UNSTABLE_TRAITS = {"StructuralPartialEq", "TrivialClone"}


@dataclass
class Surface:
    """All that a comparison needs of a released API: the results of `Api.types` and `Api.signatures`."""

    types: dict[str, str]
    signatures: dict[str, set[str]]


def public_names(types: dict[str, str]) -> dict[str, str]:
    """One public path for each definition."""
    return {defined: path for path, defined in sorted(types.items())}


class Api:
    """The items of some crates that a program can name. Hidden items, such as `internal`, are not among them."""

    def __init__(self, crates: dict[str, Json]) -> None:
        self.index: dict[int, Json] = {int(k): it for crate in crates.values() for k, it in crate["index"].items()}
        self.definitions: dict[int, str] = {
            int(k): "::".join(it["path"]) for crate in crates.values() for k, it in crate["paths"].items()
        }
        self.exports: list[tuple[str, Json]] = [
            export for name, crate in crates.items() for export in self._walk(name, self.index[crate["root"]], ())
        ]

    def _members(self, module: Json) -> dict[tuple[str, str], Json]:
        """A module's public items by name and kind. Its own items shadow those of a glob."""
        own: dict[tuple[str, str], Json] = {}
        globbed: dict[tuple[str, str], Json] = {}
        for item in self._items(module["inner"].get("module", {}).get("items", [])):
            if item["visibility"] != "public":
                continue
            use = item["inner"].get("use")
            for target in self._items([use["id"]]) if use else [item]:
                if use and use["is_glob"]:
                    globbed |= self._members(target)
                else:
                    own[(use or item)["name"], kind_of(target)] = target
        return globbed | own

    def _walk(self, path: str, module: Json, parents: tuple[int, ...]) -> Iterator[tuple[str, Json]]:
        for (name, kind), item in self._members(module).items():
            if kind != "module":
                yield f"{path}::{name}", item
            elif item["id"] not in parents:
                yield from self._walk(f"{path}::{name}", item, (*parents, item["id"]))

    def _items(self, ids: list[int]) -> list[Json]:
        items = (self.index[key] for key in ids if key in self.index)
        return [it for it in items if "doc(hidden)" not in json.dumps(it["attrs"])]

    def surface(self) -> Surface:
        types = self.types()
        return Surface(types, self.signatures(public_names(types)))

    def types(self) -> dict[str, str]:
        """Where the type or trait at each public path is defined."""
        kinds = ("struct", "enum", "union", "trait", "type_alias")
        return {path: self.definitions[it["id"]] for path, it in self.exports if kind_of(it) in kinds}

    def signatures(self, names: dict[str, str]) -> dict[str, set[str]]:
        """The signatures at each public path. `names` has the name to print for a definition."""
        found: dict[str, set[str]] = {}
        for path, item in self.exports:
            own = self.definitions.get(item["id"], "")
            for name, value in self._parts(path, item):
                text = self._text(value, names, names.get(own, own))
                found.setdefault(name, set()).add(text)
        return found

    def _parts(self, path: str, item: Json) -> Iterator[tuple[str, Any]]:
        kind = kind_of(item)
        inner = item["inner"][kind]
        if kind == "function":
            inputs = [it for _, it in inner["sig"]["inputs"]]
            result = "async" if inner["header"]["is_async"] else "returns"
            yield path, {"takes": inputs, result: [inner["sig"]["output"]], **inner["generics"]}
        elif kind == "struct_field":
            yield path, inner
        elif isinstance(inner, dict):
            yield path, [inner[key] for key in ("type", "generics", "bounds") if key in inner]
            for part in self._items(fields_of(inner) + inner.get("variants", []) + inner.get("items", [])):
                if kind != "struct" or part["visibility"] == "public":
                    yield from self._parts(f"{path}.{part['name']}", part)
            for block in self._items(inner.get("impls", []) + inner.get("implementations", [])):
                yield from self._impl(path, block["inner"]["impl"])

    def _impl(self, path: str, block: Json) -> Iterator[tuple[str, Any]]:
        items = self._items(block["items"])
        if not block["trait"]:
            for item in items:
                if item["visibility"] == "public":
                    yield from self._parts(f"{path}::{item['name']}", item)
        elif not block["is_synthetic"] and block["trait"]["path"] not in UNSTABLE_TRAITS:
            types = [it["inner"]["assoc_type"]["type"] for it in items if kind_of(it) == "assoc_type"]
            yield f"{path} (impl)", {"impl": block["trait"], "for": block["for"], "with": types}

    def _text(self, value: Any, names: dict[str, str], own: str) -> str:
        def text(part: Any) -> str:
            return self._text(part, names, own)

        if isinstance(value, list):
            return "(" + ", ".join(map(text, value)) + ")"
        if not isinstance(value, dict):
            return str(value)
        if value == {"generic": "Self"}:
            return own
        if value.get("kind", {}).get("type", {}).get("is_synthetic"):
            return "impl"  # Its name is its source text, and the parameter has its bounds.
        if "id" in value:
            defined: str = self.definitions.get(value["id"]) or value["path"]
            private = "private " + defined.split("::")[-1] if defined.startswith("pontoon") else defined
            return names.get(defined, private) + text(value["args"] or "")
        plain = ("resolved_path", "primitive", "generic", "angle_bracketed", "args", "type")
        return " ".join(text(it) if key in plain else f"{key} {text(it)}" for key, it in value.items() if it)


def kind_of(item: Json) -> str:
    return str(next(iter(item["inner"])))


def fields_of(inner: Json) -> list[int]:
    """The ids of the fields of a struct or variant."""
    shape = inner.get("kind")
    if not isinstance(shape, dict):
        return []
    (fields,) = shape.values()
    return list(fields["fields"] if isinstance(fields, dict) else fields)


def compare(released: Api, current: Api) -> tuple[dict[str, str], list[str]]:
    return compare_with(released.surface(), current)


def compare_with(released: Surface, current: Api) -> tuple[dict[str, str], list[str]]:
    """How each released item has changed, and the paths of new items."""
    old_types, new_types = released.types, current.types()
    old_names = public_names(old_types)
    new_names = {new_types[path]: path for path in old_names.values() if path in new_types}
    old, new = released.signatures, current.signatures(new_names)
    changed = {}
    for path, signatures in old.items():
        now = new.get(path, set())
        # No program can use an impl of a private trait, or for a private type.
        lost = {it for it in signatures - now if not (path.endswith("(impl)") and "private " in it)}
        if lost:
            changed[path] = f"was {'; '.join(sorted(lost))}\n  is {'; '.join(sorted(now - signatures)) or 'gone'}"
    for path, defined in old_types.items():
        if path in new_types and new_types[path] != new_types.get(old_names[defined]):
            changed[path] = f"was the same type as {old_names[defined]}"
    return changed, sorted(path for path in new.keys() - old.keys() if not path.endswith("(impl)"))
