"""client.py HOST:PORT...: applies two ConfigMaps atomically, then lists and watches. See docs/guides/grpc.md."""

import itertools
import json
import secrets
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import grpc  # type: ignore
from pontoon.v1 import objects_pb2 as pb  # type: ignore
from pontoon.v1 import objects_pb2_grpc

TARGET = pb.Target(version="v1", resource="configmaps", namespace="demo")
# Pings find a server that vanished without closing the connection.
KEEPALIVE = [("grpc.keepalive_time_ms", 10_000), ("grpc.http2.max_pings_without_data", 0)]


class Client:
    def __init__(self, servers: list[str]) -> None:
        tls = grpc.ssl_channel_credentials(*(Path(name).read_bytes() for name in ("ca.crt", "app.key", "app.crt")))
        channels = [grpc.secure_channel(server, tls, KEEPALIVE) for server in servers]
        self.stubs = itertools.cycle(map(objects_pb2_grpc.ObjectsStub, channels))
        self.stub = next(self.stubs)
        # All changes up to this revision have arrived.
        self.revision = 0

    def retry(self, call: Callable[[], Any]) -> Any:
        """Tries one server after the other, until one answers."""
        while True:
            try:
                return call()
            except grpc.RpcError as error:
                if error.code() not in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED):
                    raise
                print("trying the next server:", error.details(), file=sys.stderr)
                self.stub = next(self.stubs)
                time.sleep(1)

    def apply(self, *names: str) -> None:
        objects = [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}} for name in names]
        request = pb.ApplyRequest(objects=[json.dumps(it).encode() for it in objects], default_namespace="demo")
        # All attempts have the same id, so the write is done once.
        metadata = [("pontoon-request-id", secrets.token_hex(16))]
        response = self.retry(lambda: self.stub.Apply(request, metadata=metadata, timeout=10))
        print("applied", response.revision)

    def list_all(self) -> None:
        request = pb.ListRequest(target=TARGET, limit=500)
        while True:
            page = self.retry(lambda: self.stub.List(request, timeout=10))
            for item in page.items:
                print("listed", item.name, item.revision)
            if not page.continue_token:
                self.revision = page.revision
                return
            request.continue_token = page.continue_token

    def watch(self) -> None:
        for event in self.stub.Watch(pb.WatchRequest(target=TARGET, from_revision=self.revision, bookmarks=True)):
            if event.type == pb.WatchEvent.TYPE_BOOKMARK:
                self.revision = event.revision
            else:
                print(pb.WatchEvent.Type.Name(event.type), event.object.name, event.revision)
                self.revision = event.object.revision


def main() -> None:
    if len(sys.argv) < 2:
        sys.exit("usage: client.py HOST:PORT...")
    client = Client(sys.argv[1:])
    client.apply("python-a", "python-b")
    while True:
        try:
            client.list_all()
            while True:
                client.retry(client.watch)
        except grpc.RpcError as error:
            # A compacted revision needs a new list.
            if error.code() != grpc.StatusCode.OUT_OF_RANGE:
                raise


if __name__ == "__main__":
    main()
