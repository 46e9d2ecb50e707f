"""The database of chaos-year: SQLite behind HTTP.

/db/NUMBER commits a number, and /db lists all. Each answer begins with POD@NODE.
"""

import os
import signal
import sqlite3
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socketserver import TCPServer

PLACE = f"{os.environ['POD']}@{os.environ['NODE']}"


def beat():
    """Writes signs of life in the format of journal.rs."""
    journal = os.open(os.environ["JOURNAL"], os.O_WRONLY | os.O_APPEND)
    born = time.monotonic_ns()
    while True:
        os.write(journal, f"{time.monotonic_ns()} beat db {born} {PLACE}\n".encode())
        time.sleep(0.05)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        with lock:
            if self.path == "/db":
                verdict = database.execute("pragma integrity_check").fetchall()
                if verdict != [("ok",)]:
                    raise sqlite3.DatabaseError(verdict)
                rows = database.execute("select number from writes").fetchall()
            else:
                rows = []
                number = int(self.path.removeprefix("/db/"))
                database.execute("insert or ignore into writes values (?)", [number])
        body = " ".join([PLACE, *(str(row[0]) for row in rows)]).encode()
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Server(ThreadingHTTPServer):
    def server_bind(self):
        # The base class asks DNS for its own name.
        TCPServer.server_bind(self)


# It uses all of its grace period, so that a successor that starts early is seen.
signal.signal(signal.SIGTERM, signal.SIG_IGN)
threading.Thread(target=beat, daemon=True).start()
lock = threading.Lock()
database = sqlite3.connect("/data/writes.db", isolation_level=None, check_same_thread=False)
database.executescript(
    "pragma journal_mode = wal; pragma synchronous = full;"
    "create table if not exists writes (number integer primary key)"
)
Server(("", 8080), Handler).serve_forever()
