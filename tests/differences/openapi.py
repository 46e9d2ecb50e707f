"""Both OpenAPI documents and discovery, beside those of a kube-apiserver.

Pontoon follows a newer Kubernetes, so a type, a field or a path that only Pontoon has is no difference.
"""

from typing import Any

from report import Report
from servers import Server

METHODS = {"get", "put", "post", "patch", "delete", "head", "options"}


def plain(value: Any, is_map: bool = False) -> Any:
    """Without prose. `is_map` says that the keys are names of fields."""
    if isinstance(value, list):
        return [plain(it) for it in value]
    if not isinstance(value, dict):
        return value
    kept = {key: plain(it, key == "properties" and not is_map) for key, it in value.items()}
    if not is_map:
        kept.pop("description", None)
        if len(kept.get("allOf", [])) == 1:
            kept |= kept.pop("allOf")[0]
        for key in ("required", "enum", "x-kubernetes-group-version-kind", "consumes", "produces"):
            if isinstance(kept.get(key), list):
                kept[key] = sorted(kept[key], key=lambda it: sorted(it.items()) if isinstance(it, dict) else it)
    return kept


def operations(document: Any, item: Any) -> dict[str, Any]:
    """The operations of a path, each with its own parameters and the path's by their names."""
    found = {}
    for method in METHODS & item.keys():
        parameters = item.get("parameters", []) + item[method].get("parameters", [])
        parameters = [document["parameters"][it["$ref"].rsplit("/", 1)[1]] if "$ref" in it else it for it in parameters]
        found[method] = plain(item[method]) | {"parameters": {it["name"]: plain(it) for it in parameters}}
    return found


def documents(report: Report, version: str, name: str, theirs: Any, ours: Any) -> None:
    their_types, our_types = (it.get("definitions") or it["components"]["schemas"] for it in (theirs, ours))
    for type_name, schema in their_types.items():
        own = plain(our_types.get(type_name))
        if own and "properties" in own:
            own["properties"] = {key: it for key, it in own["properties"].items() if key in schema.get("properties", {})}
        report.compare(f"{version} type {type_name}", name, plain(schema), own)
    for path, item in theirs["paths"].items():
        own = operations(ours, ours["paths"][path]) if path in ours["paths"] else None
        report.compare(f"{version} path {path}", name, operations(theirs, item), own)


def resources(listed: Any) -> dict[str, Any]:
    return {it["name"]: it | {"verbs": sorted(it["verbs"])} for it in listed["resources"]}


def compare(both: list[Server], report: Report) -> None:
    documents(report, "v2", "/openapi/v2", *(server.require("GET", "/openapi/v2") for server in both))
    their_index, our_index = (server.require("GET", "/openapi/v3")["paths"] for server in both)
    for name in their_index:
        report.compare(f"v3 document {name}", "/openapi/v3", "served", "served" if name in our_index else None)
        if name in our_index:
            documents(report, "v3", name, *(server.require("GET", f"/openapi/v3/{name}") for server in both))
            theirs, ours = (server.require("GET", f"/{name}") for server in both)
            for resource, entry in resources(theirs).items() if "resources" in theirs else ():
                report.compare(f"discovery {name}/{resource}", name, entry, resources(ours).get(resource))
