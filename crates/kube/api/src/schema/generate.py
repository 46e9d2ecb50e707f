"""Writes types.txt from a source tree of Kubernetes: python3 generate.py KUBERNETES > types.txt

Names, Go types and choices come from the Go declarations, field numbers from their tags, and merge
rules and the defaults of list keys from the published OpenAPI documents. table.rs tells the format.
"""
import glob
import json
import re
import sys

ROOT = sys.argv[1]
PACKAGES = ["api/*/v[12]", "apimachinery/pkg/apis/meta/v1",
            "apiextensions-apiserver/pkg/apis/apiextensions/v1",
            "kube-aggregator/pkg/apis/apiregistration/v1"]
SCALARS = {"[]byte": "bytes", "UID": "string", "FieldsV1": "json", "RawExtension": "json",
           "JSON": "json", "int": "int64"}
SCALARS |= {name: name for name in
            "string bool int32 int64 float64 Quantity IntOrString Time MicroTime".split()}
FACTS = "list-type list-map-keys map-type patch-strategy patch-merge-key".split()
structs, aliases, choices, published, blocks = {}, {}, {}, {}, {}


def short(name):
    return ".".join(re.split(r"[./]", name)[-3:])


def read(path):
    package, text = ".".join(path.split("/")[-3:-1]), open(path).read()
    imports = {alias or version: f"{group}.{version}" for alias, group, version
               in re.findall(r'(?:(\w+) )?"k8s.io/[\w/-]*/(\w+)/(\w+)"', text)}
    for name in re.findall(r"^// \+(?:k8s:)?enum\s*\n(?://.*\n)*type (\w+) string", text, re.M):
        values = re.findall(rf'^\s*(?:const )?\w+\s+(?:{name}\s*= |= {name}\()"(.*?)"', text, re.M)
        # The address types of an EndpointSlice are spelled by the constants of another package.
        values += re.findall(rf"= {name}\(v1\.(IPv.)Protocol\)", text)
        choices[f"{package}.{name}"] = sorted(set(values))
    text = re.sub(r"^\s*//.*\n", "", text, flags=re.M)
    for name, body in re.findall(r"^type (\w+) struct ?\{(\}|.*?^\})", text, re.M | re.S):
        fields = re.findall(r"^\t(?:(\w+) +)?(\S+) +`(.*)`", body, re.M)
        structs[f"{package}.{name}"] = fields, (package, imports)
    for name, target in re.findall(r"^type (\w+) (?:= )?(?!struct)(\S+)$", text, re.M):
        aliases[f"{package}.{name}"] = target, (package, imports)


def resolve(go, scope):
    """The type as the table spells it, and the values that it can have."""
    if go != "[]byte" and (outer := re.match(r"\*|\[\]|map\[.*?\]", go)):
        inner, values = resolve(go[outer.end():], scope)
        return ("{}" if go.startswith("map") else outer[0]) + inner, values
    alias, _, name = go.rpartition(".")
    if name in SCALARS:
        return SCALARS[name], None
    name = f"{scope[1][alias] if alias else scope[0]}.{name}"
    if name not in aliases:
        return name, None
    inner, values = resolve(*aliases[name])
    return inner, choices.get(name, values)


def facts(schema):
    found = [(name, schema.get(f"x-kubernetes-{name}")) for name in FACTS]
    return [f"{name}={','.join(value) if isinstance(value, list) else value}"
            for name, value in found if value and (name, value) != ("list-type", "atomic")]


def describe(name, parent=None):
    if name in blocks or name not in structs:
        return
    schema = published.get(name) or {"properties": (parent or {}).get("properties", {})}
    lines = blocks[name] = [" ".join([name, *facts(schema)])]
    fields, scope = structs[name]
    for go_name, go, tags in fields:
        tags = {key: value.split(",") for key, value in re.findall(r'(\w+):"(.*?)"', tags)}
        number = tags.get("protobuf", ["", "0"])[1]
        field, *options = tags.get("json", [go_name.lower()])
        spelled, values = resolve(go, scope)
        describe(spelled.lstrip("*[]{}"), None if field else schema)
        always = "omitempty" not in options or spelled in ("Quantity", "IntOrString")
        is_time = spelled in ("Time", "MicroTime") and "omitzero" not in options
        if is_time or (always and spelled not in structs):
            spelled += "!"
        own = schema.get("properties", {}).get(field, {})
        words = [number, field or "-", spelled, *facts(own)]
        if own.get("default") or (field in KEYS and own.get("default", {}) != {}):
            words.append(f"default={json.dumps(own['default'])}")
        if values:
            words.append(f"enum={','.join(values).replace(' ', '~')}")
        lines.append(" ".join(words))


for pattern in PACKAGES:
    for path in glob.glob(f"{ROOT}/staging/src/k8s.io/{pattern}/*types*.go"):
        if not path.endswith("_test.go"):
            read(path)
for path in glob.glob(f"{ROOT}/api/openapi-spec/v3/*.json"):
    schemas = json.load(open(path))["components"].get("schemas", {})
    published |= {short(name): schema for name, schema in schemas.items() if short(name) in structs}
KEYS = {key for schema in published.values() for field in schema.get("properties", {}).values()
        for key in field.get("x-kubernetes-list-map-keys", [])}

print("# The generally available types of Kubernetes 1.36. Written by generate.py; read by table.rs.")
for name, schema in sorted(published.items()):
    kinds = schema.get("x-kubernetes-group-version-kind")
    if kinds and "items" not in schema["properties"]:
        describe(name)
        version = f"{kinds[0]['group']}/{kinds[0]['version']}".lstrip("/")
        print("*" if len(kinds) > 1 else version, kinds[0]["kind"], name)
for name in sorted(blocks):
    print("", *blocks[name], sep="\n")
