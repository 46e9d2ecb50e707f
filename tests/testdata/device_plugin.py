"""device_plugin.py DIR: a device plugin for example.com/widget. DIR/broken-ID makes a device unhealthy.

It writes the messages by the field numbers of k8s.io/kubelet, so it shares no definition with the agent.
"""
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import grpc

sys.dont_write_bytecode = True
from plugin_messages import field, message

DIR = sys.argv[1]
SOCKET = f"{DIR}/widget.sock"


def list_and_watch(_, context):
    told = None
    while context.is_active():
        health = {name: "Unhealthy" if os.path.exists(f"{DIR}/broken-{name}") else "Healthy" for name in "abc"}
        if health != told:
            yield message(*[(1, message((1, name), (2, word))) for name, word in health.items()])
        told = health
        time.sleep(0.1)


def prefer(request, _):
    [choice] = field(request, 1)
    [size] = field(choice, 3)
    return message((1, message(*[(1, name) for name in sorted(field(choice, 1))[-size:]])))


def allocate(request, _):
    names = sorted(field(field(request, 1)[0], 1))
    files = [(3, message((1, b"/dev/widget-" + name), (2, "/dev/zero"), (3, "rw"))) for name in names]
    return message((1, message((1, message((1, "WIDGETS"), (2, b",".join(names)))), *files)))


def pre_start(request, _):
    for name in field(request, 1):
        open(f"{DIR}/started-{name.decode()}", "w").close()
    return b""


def register(version="v1beta1", endpoint="widget.sock", resource="example.com/widget"):
    # Plugins in Go that dial a path send it as the authority.
    path = f"{DIR}/kubelet.sock"
    with grpc.insecure_channel(f"unix://{path}", [("grpc.default_authority", path)]) as channel:
        call = channel.unary_unary("/v1beta1.Registration/Register")
        return call.future(message((1, version), (2, endpoint), (3, resource)), timeout=60, wait_for_ready=True).code()


unary = grpc.unary_unary_rpc_method_handler
METHODS = {
    "GetDevicePluginOptions": unary(lambda *_: b"\x08\x01\x10\x01"),
    "ListAndWatch": grpc.unary_stream_rpc_method_handler(list_and_watch),
    "GetPreferredAllocation": unary(prefer),
    "Allocate": unary(allocate),
    "PreStartContainer": unary(pre_start),
}

for wrong in [{"version": "v1"}, {"endpoint": "sub/widget.sock"}, {"resource": "cpu"}, {"resource": "kubernetes.io/x"}]:
    assert register(**wrong) == grpc.StatusCode.INVALID_ARGUMENT, wrong
while True:
    server = grpc.server(ThreadPoolExecutor(4), [grpc.method_handlers_generic_handler("v1beta1.DevicePlugin", METHODS)])
    server.add_insecure_port(f"unix://{SOCKET}")
    server.start()
    assert register() == grpc.StatusCode.OK
    while os.path.exists(SOCKET):
        time.sleep(0.1)
    server.stop(0).wait()
