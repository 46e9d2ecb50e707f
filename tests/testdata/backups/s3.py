"""An S3 mock on 127.0.0.1 that injects errors. It checks no signatures.

usage: s3.py DIRECTORY PORT

DIRECTORY has:

  ready      made when the mock listens
  bucket/    the objects as plain files, which restic can read
  seed       while this file exists, requests fail by its contents
  injected   made at each injected error
"""

import os
import random
import socket
import struct
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, unquote, urlsplit

HOME = Path(sys.argv[1]).resolve()
BUCKET = HOME / "bucket"
# The outage begins within this many requests. A backup of six volumes makes more.
OUTAGE_WITHIN_REQUESTS = 60
# The longer outages outlast the quick retries of one request.
OUTAGE_SECONDS = (0.5, 4)
# The share of the other requests that fail.
ERROR_RATE = 0.05
LOCK = threading.Lock()

Answer = tuple[int, bytes, dict[str, str]]


class Faults:
    """Scattered errors, and one outage in which every request fails."""

    def __init__(self) -> None:
        self.reset("")

    def reset(self, seed: str) -> None:
        self.seed, self.random, self.outage_end = seed, random.Random(seed), 0.0
        self.until_outage = self.random.randint(1, OUTAGE_WITHIN_REQUESTS)

    def next(self) -> str | None:
        try:
            seed = (HOME / "seed").read_text()
        except FileNotFoundError:
            return None
        if seed != self.seed:
            self.reset(seed)
        self.until_outage -= 1
        if self.until_outage == 0:
            self.outage_end = time.monotonic() + self.random.uniform(*OUTAGE_SECONDS)
        if time.monotonic() > self.outage_end and self.random.random() > ERROR_RATE:
            return None
        (HOME / "injected").touch()
        return self.random.choice(["503", "500", "lost request", "lost answer"])


FAULTS = Faults()


def error(status: int, code: str) -> Answer:
    return status, f"<Error><Code>{code}</Code><Message>Mock</Message></Error>".encode(), {}


def listing(query: dict[str, str]) -> Answer:
    prefix, entries = query.get("prefix", ""), set()
    for directory, _, names in os.walk(BUCKET / prefix.rpartition("/")[0]):
        for path in (f"{directory}/{name}" for name in names):
            key = path.removeprefix(f"{BUCKET}/")
            if not key.startswith(prefix):
                continue
            child, slash, _ = key.removeprefix(prefix).partition("/")
            if slash and "delimiter" in query:
                entries.add(f"<CommonPrefixes><Prefix>{prefix}{child}/</Prefix></CommonPrefixes>")
            else:
                entries.add(
                    f"<Contents><Key>{key}</Key><Size>{os.path.getsize(path)}</Size>"
                    "<LastModified>2026-01-01T00:00:00.000Z</LastModified></Contents>"
                )
    body = f"<IsTruncated>false</IsTruncated>{''.join(sorted(entries))}"
    return 200, f"<ListBucketResult>{body}</ListBucketResult>".encode(), {}


def read(path: Path, byte_range: str | None) -> Answer:
    if not path.is_file():
        return error(404, "NoSuchKey")
    if not byte_range:
        return 200, path.read_bytes(), {}
    first, last = map(int, byte_range.removeprefix("bytes=").split("-"))
    with path.open("rb") as file:
        part = os.pread(file.fileno(), last + 1 - first, first)
    return 206, part, {"Content-Range": f"bytes {first}-{first + len(part) - 1}/{path.stat().st_size}"}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, format: str, *arguments: object) -> None:
        pass

    def handle(self) -> None:
        try:
            super().handle()
        except ConnectionError:
            # Without lingering, a close sends a reset.
            self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            self.rfile.close()
            self.connection.close()

    def serve(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        with LOCK:
            fault = FAULTS.next()
            # S3 stores no part of an upload whose client was killed.
            if fault == "lost request" or len(body) < length:
                raise ConnectionResetError
            refusal = {"503": error(503, "SlowDown"), "500": error(500, "InternalError")}.get(fault or "")
            status, body, headers = refusal or self.perform(body)
        if fault == "lost answer":
            raise ConnectionResetError
        self.send_response(status)
        for name, value in {"Content-Length": str(len(body)), "ETag": '"0"', **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def perform(self, body: bytes) -> Answer:
        url = urlsplit(self.path)
        path = (HOME / unquote(url.path).strip("/")).resolve()
        if not path.is_relative_to(BUCKET):
            return error(404, "NoSuchBucket")
        if path == BUCKET:
            return listing(dict(parse_qsl(url.query)))
        if self.command == "GET":
            return read(path, self.headers["Range"])
        if self.command == "DELETE":
            path.unlink(missing_ok=True)
            return 204, b"", {}
        if "If-None-Match" in self.headers and path.exists():
            return error(412, "PreconditionFailed")
        path.parent.mkdir(parents=True, exist_ok=True)
        (HOME / "upload").write_bytes(body)
        (HOME / "upload").rename(path)
        return 200, b"", {}

    do_GET = do_PUT = do_DELETE = serve


ThreadingHTTPServer.request_queue_size = 128
server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Handler)
(HOME / "ready").touch()
server.serve_forever()
