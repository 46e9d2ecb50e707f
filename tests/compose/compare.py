#!/usr/bin/env python3
"""Compares how Pontoon and Docker Compose read compose files, and counts those that Pontoon accepts.

    cargo build -p pontoon-compose --example convert
    tests/compose/compare.py LIST [--pontoon PROGRAM]

Each line of LIST names one project: a file, or several with tabs between them. The exit code is 1 if
a project is read differently, or none could be compared. Nothing is started or stored.
"""

import argparse
import collections
import json
import os
import posixpath
import subprocess
import sys

WHOLE = """image command entrypoint environment labels container_name hostname user working_dir restart
    cap_add cap_drop dns expose network_mode profiles security_opt sysctls tmpfs""".split()
PARTS = {
    "ports": ["host_ip", "published", "target", "protocol"],
    "volumes": ["type", "source", "target", "read_only"],
    "secrets": ["source"],
    "configs": ["source"],
}


def texts(value, escaped):
    """All scalars as strings. `config` writes a dollar sign as two."""
    if isinstance(value, dict):
        return {key: texts(it, escaped) for key, it in value.items() if it is not None}
    if isinstance(value, list):
        return [texts(it, escaped) for it in value]
    if isinstance(value, str):
        return value.replace("$$", "$") if escaped else value
    return json.dumps(value)


def part(item, key):
    value = item.get(key, "false" if key == "read_only" else "")
    return posixpath.normpath(value) if value.startswith("/") else value


def facts(model, escaped):
    found = {}
    for name, written in (model.get("services") or {}).items():
        service = texts(written, escaped)
        own = {key: service.get(key) for key in WHOLE}
        for key, fields in PARTS.items():
            own[key] = sorted([part(it, field) for field in fields] for it in service.get(key, []))
        test = service.get("healthcheck", {}).get("test")
        own["healthcheck"] = ["CMD-SHELL", test] if isinstance(test, str) else test
        own["build"] = [service.get("build", {}).get(key) or None for key in ("context", "args", "target")]
        own["networks"] = sorted(written.get("networks") or ["default"])
        implied = [it.split(":")[0] for it in service.get("links", []) + service.get("volumes_from", [])]
        if service.get("network_mode", "").startswith("service:"):
            implied.append(service["network_mode"].removeprefix("service:"))
        own["depends_on"] = dict.fromkeys(implied, "service_started") | {
            key: it.get("condition") for key, it in service.get("depends_on", {}).items()
        }
        found |= {f"{name}.{key}": value for key, value in own.items() if value}
    return found


def differences(ours, theirs, path=""):
    if isinstance(ours, dict) and isinstance(theirs, dict):
        for key in sorted(ours.keys() | theirs.keys()):
            yield from differences(ours.get(key), theirs.get(key), f"{path}.{key}")
    elif ours != theirs:
        yield f"{path[1:]} is {ours!r}, and for Compose {theirs!r}"


def judge(files, args):
    """Yields verdicts, each with its reason."""
    env = {key: os.environ[key] for key in ("PATH", "HOME", "KUBECONFIG") if key in os.environ}
    env |= {"ONLY_NODE" if args.remote else "LOCAL_NODE": "node", "PWD": os.path.dirname(files[0])}

    def run(*words, text=""):
        return subprocess.run(words, env=env, input=text, capture_output=True, text=True, timeout=120)

    def last(result):
        return result.stderr.strip().rpartition("\n")[2]

    flags = [word for file in files for word in ("-f", file)]
    ours = json.loads(run(args.convert, *files).stdout)
    theirs = run(args.compose, *flags, "config", "--format", "json")
    refusal = ours.get("refusal")
    if args.pontoon and not (refusal and args.manifests):
        objects = json.dumps({"apiVersion": "v1", "kind": "List", "items": ours.get("objects")})
        given = ["-f", "-"] if args.manifests else flags
        applied = run(args.pontoon, "apply", "--dry-run=server", *given, text=objects)
        refusal = f"apply: {last(applied)}" if applied.returncode else None
    if refusal:
        yield "refused by both" if theirs.returncode else "refused", refusal
    else:
        yield "accepted", None
        if theirs.returncode:
            yield "accepted, but not by Compose", last(theirs)
        if any("docker.sock" in it for it in ours["warnings"]):
            yield "accepted, but wants Docker's socket", None
    if "model" in ours and not theirs.returncode:
        found = "; ".join(differences(facts(ours["model"], False), facts(json.loads(theirs.stdout), True)))
        yield "read differently" if found else "read alike", found


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("list", type=argparse.FileType())
    parser.add_argument("--convert", default="target/debug/examples/convert")
    parser.add_argument("--compose", default="docker-compose")
    parser.add_argument("--pontoon", help="also ask the cluster of KUBECONFIG, with apply --dry-run=server")
    parser.add_argument("--manifests", action="store_true", help="apply the objects of convert, not the files")
    parser.add_argument("--remote", action="store_true", help="convert as on a machine that is not a node")
    args = parser.parse_args()
    counts = collections.Counter()
    for line in filter(None, args.list.read().splitlines()):
        counts["projects"] += 1
        for verdict, reason in judge([os.path.abspath(it) for it in line.split("\t")], args):
            counts[verdict] += 1
            if reason:
                print(f"{verdict}: {line}\n    {reason}", flush=True)
    for verdict, count in counts.most_common():
        print(f"{count:5} {verdict}")
    return bool(counts["read differently"]) or not counts["read alike"]


if __name__ == "__main__":
    sys.exit(main())
