"""dra_driver.py DIR: the DRA driver widget.example.com, of the version v1beta1. DIR is kubelet's directory.

It lists its calls in DIR/calls, and answers garbage while DIR/garbage exists.
"""
import json
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

sys.dont_write_bytecode = True
from plugin_messages import field, message

DIR, CDI = Path(sys.argv[1]), Path("/var/run/cdi")


def claim_uid(request, sign):
    [claim] = field(request, 1)
    with open(DIR / "calls", "a") as calls:
        calls.write(sign + field(claim, 3)[0].decode())
    return field(claim, 2)[0].decode()


def prepare(request, _):
    if (DIR / "garbage").exists():
        return b"\xff" * 99
    uid = claim_uid(request, "+")
    edits = {"env": ["WIDGET=a"], "additionalGids": [44], "deviceNodes": [{"path": "/dev/widget", "hostPath": "/dev/fuse"}]}
    devices = [{"name": uid, "containerEdits": edits}]
    CDI.mkdir(exist_ok=True)
    (CDI / f"{uid}.json").write_text(json.dumps({"cdiVersion": "0.7.0", "kind": "example.com/widget", "devices": devices}))
    return message((1, message((1, uid), (2, message((1, message((4, f"example.com/widget={uid}"))))))))


def unprepare(request, _):
    uid = claim_uid(request, "-")
    (CDI / f"{uid}.json").unlink(missing_ok=True)
    return message((1, message((1, uid))))


def service(name, **methods):
    handlers = {method: grpc.unary_unary_rpc_method_handler(work) for method, work in methods.items()}
    return grpc.method_handlers_generic_handler(name, handlers)


INFO = message((1, "DRAPlugin"), (2, "widget.example.com"), (4, "v1beta1.DRAPlugin"))
server = grpc.server(ThreadPoolExecutor(4), [
    service("pluginregistration.Registration", GetInfo=lambda *_: INFO, NotifyRegistrationStatus=lambda *_: b""),
    service("k8s.io.kubelet.pkg.apis.dra.v1beta1.DRAPlugin", NodePrepareResources=prepare, NodeUnprepareResources=unprepare),
])
server.add_insecure_port(f"unix://{DIR}/plugins_registry/widget.sock")
server.start()
server.wait_for_termination()
