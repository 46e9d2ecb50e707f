"""Watches ConfigMaps after the revision in the first argument, through a relay that cuts each connection
twice as late as the last. Prints what the client has seen, without and with bookmarks."""

import contextlib
import select
import socket
import sys
import threading
from urllib.parse import urlsplit

import urllib3
from kubernetes import client, config, watch

BUDGETS = [40_000 << doublings for doublings in range(12)]


def relay(listener, address):
    for budget in BUDGETS:
        with listener.accept()[0] as near, socket.create_connection(address) as far:
            while budget:
                source = select.select([near, far], [], [])[0][0]
                data = source.recv(min(budget, 1 << 16))
                if not data:
                    break
                (far if source is near else near).sendall(data)
                budget -= len(data)


def names(revision, bookmarks):
    settings = client.Configuration.get_default_copy()
    server = urlsplit(settings.host)
    listener = socket.create_server((server.hostname, 0))
    threading.Thread(target=relay, args=(listener, (server.hostname, server.port)), daemon=True).start()
    settings.host = f"https://{server.hostname}:{listener.getsockname()[1]}"
    maps = client.CoreV1Api(client.ApiClient(settings)).list_namespaced_config_map
    seen = set()
    for cuts in range(len(BUDGETS)):
        with contextlib.suppress(urllib3.exceptions.HTTPError):
            options = {"resource_version": revision, "allow_watch_bookmarks": bookmarks, "timeout_seconds": 60}
            for event in watch.Watch().stream(maps, "default", label_selector="watched", **options):
                metadata = event["raw_object"]["metadata"]
                revision = metadata["resourceVersion"]
                if metadata.get("name") == "last":
                    assert cuts > 0, "the relay has cut nothing"
                    return seen
                if event["type"] == "ADDED":
                    seen.add(metadata["name"])
    raise AssertionError("the last ConfigMap never came")


config.load_kube_config()
print(*(len(names(sys.argv[1], bookmarks)) for bookmarks in (False, True)))
