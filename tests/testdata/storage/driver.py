"""The node part of a small CSI driver, with its registrar: driver.py NODE KUBELET_DIR STORE.

A volume is a directory of STORE, which all nodes share. Each call goes to STORE/calls, and each
breach of the specification by the caller to STORE/breaches. A call hangs while STORE/hang-METHOD
exists, and does nothing while STORE/skip-METHOD does.
"""

import json
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
from google.protobuf.empty_pb2 import Empty
from google.protobuf.json_format import MessageToDict

sys.path.append(str(Path(__file__).resolve().parents[3] / "crates/node/csi/proto"))
csi, registration = grpc.protos("csi.proto"), grpc.protos("registration.proto")
node, kubelet, store = sys.argv[1], Path(sys.argv[2]), Path(sys.argv[3])
endpoint = kubelet / "plugins/disks.sock"
busy = set()


def run(*words):
    subprocess.check_call(words)


def mounts():
    """The source directory of each mount point."""
    lines = map(str.split, Path("/proc/self/mountinfo").read_text().splitlines())
    return {line[4]: line[3] for line in lines}


def bind(source, target, *options):
    if target not in mounts():
        run("mount", "--no-mtab", "--bind", *options, source, target)


def unbind(target):
    if target in mounts():
        run("umount", "--no-mtab", target)


def stage(request, volume):
    assert os.path.isdir(request.staging_target_path), "the caller makes the staging directory"
    assert (volume / "attached").read_text() == request.publish_context["to"] == f"id-{node}"
    bind(volume / "data", request.staging_target_path)


def publish(request, volume):
    target, source = Path(request.target_path), request.staging_target_path
    assert target.parent.is_dir(), "the caller makes the parent of the target"
    if request.volume_context["csi.storage.k8s.io/ephemeral"] == "true":
        assert not source, "an inline volume is not staged"
        source = store / request.volume_context["directory"]
    else:
        assert source in mounts(), "a volume is staged before it is published"
    if request.volume_capability.HasField("block"):
        source = store / "device"
        target.touch()
    else:
        target.mkdir(exist_ok=True)
    bind(source, str(target), *["--read-only"] * request.readonly)


def expand(request, _):
    assert request.volume_path in mounts(), "a volume is mounted when it grows"


def unpublish(request, _):
    unbind(request.target_path)
    run("rm", "-df", request.target_path)


def unstage(request, volume):
    points = {point for point, source in mounts().items() if source.endswith(f"{volume.name}/data")}
    assert points <= {request.staging_target_path}, "a volume is unpublished before it is unstaged"
    unbind(request.staging_target_path)


def note(file, *words):
    with open(store / file, "a") as lines:
        lines.write(" ".join([node, *words]) + "\n")


def handler(answer, request=Empty):
    return grpc.unary_unary_rpc_method_handler(answer, request.FromString, lambda it: it.SerializeToString())


def volume_handler(work):
    name = f"Node{work.__name__.title()}Volume"

    def answer(request, _):
        note("calls", name, json.dumps(MessageToDict(request)))
        try:
            assert request.volume_id not in busy, "a volume has one call at a time"
            busy.add(request.volume_id)
            while (store / f"hang-{name}").exists():
                time.sleep(0.05)
            if not (store / f"skip-{name}").exists():
                work(request, store / request.volume_id)
            return Empty()
        except Exception as error:
            note("breaches", name, repr(error))
            raise
        finally:
            busy.discard(request.volume_id)

    return name, handler(answer, getattr(csi, f"{name}Request"))


def serve(socket, service, methods):
    server = grpc.server(ThreadPoolExecutor(8), [grpc.method_handlers_generic_handler(service, methods)])
    server.add_insecure_port(f"unix://{socket}")
    server.start()
    return server


def registered(status, _):
    note("calls", "Registered", str(status.plugin_registered), status.error)
    return Empty()


info = csi.NodeGetInfoResponse(
    node_id=f"id-{node}", max_volumes_per_node=8, accessible_topology={"segments": {"disks.test/zone": "north"}}
)
abilities = [{"rpc": {"type": name}} for name in ("STAGE_UNSTAGE_VOLUME", "EXPAND_VOLUME")]
driver = serve(endpoint, "csi.v1.Node", {
    "NodeGetInfo": handler(lambda *_: info),
    "NodeGetCapabilities": handler(lambda *_: csi.NodeGetCapabilitiesResponse(capabilities=abilities)),
    **dict(map(volume_handler, (stage, publish, expand, unpublish, unstage))),
})
plugin = registration.PluginInfo(type="CSIPlugin", name="disks.test", endpoint=str(endpoint), supported_versions=["1.0.0"])
registrar = serve(kubelet / "plugins_registry/disks.sock", "pluginregistration.Registration", {
    "GetInfo": handler(lambda *_: plugin),
    "NotifyRegistrationStatus": handler(registered, registration.RegistrationStatus),
})
registrar.wait_for_termination()
