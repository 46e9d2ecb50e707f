"""PostgreSQL on a replicated volume, and a client that remembers each row that it has confirmed."""

import socket
import struct
import threading
import time
from contextlib import closing
from functools import partial
from itertools import pairwise

from machines import HERE, TARGET, Machine, machines, pontoon, wait_for
from replicas import shop, wait_until_whole

NODE_PORT = 30432
USR = TARGET / "drills/usr"


class Connection:
    """The simple query flow of PostgreSQL's protocol, for answers of one column. Unlike libpq, it has a time-out."""

    def __init__(self, machine: Machine, seconds: float) -> None:
        self.link = socket.create_connection((machine.address, NODE_PORT), timeout=1.5)
        self.link.settimeout(seconds)
        self.answers = self.link.makefile("rb")
        self.ask(b"", struct.pack("!I", 3 << 16) + b"user\0shop\0database\0postgres\0\0")

    @staticmethod
    def through_any_node(seconds: float) -> "Connection":
        error = OSError("no machine is on")
        for machine in filter(Machine.pids, machines()):
            try:
                return Connection(machine, seconds)
            except OSError as failure:
                error = failure
        raise error

    def ask(self, kind: bytes, body: bytes) -> list[str]:
        self.link.sendall(kind + struct.pack("!I", len(body) + 4) + body)
        rows = []
        while kind := self.answers.read(1):
            body = self.answers.read(max(0, int.from_bytes(self.answers.read(4)) - 4))
            match kind:
                case b"D":
                    rows.append(body[6:].decode())
                case b"E":
                    raise OSError(body.replace(b"\0", b" ").decode())
                case b"Z":
                    return rows
        raise OSError("PostgreSQL has closed the connection")

    def query(self, text: str) -> list[str]:
        return self.ask(b"Q", text.encode() + b"\0")

    def close(self) -> None:
        self.answers.close()
        self.link.close()


def sql(text: str) -> list[str]:
    with closing(Connection.through_any_node(60)) as connection:
        return connection.query(text)


def start_time() -> str:
    """It changes when PostgreSQL restarts."""
    return wait_for("PostgreSQL", partial(sql, "select pg_postmaster_start_time()"))[0]


def in_pod(script: str) -> str:
    return shop("exec", "db-0", "--", "sh", "-ec", script)


def deploy() -> None:
    pontoon("image", "load", TARGET / "drills/image.tar")
    pontoon("apply", "-f", HERE / "database.yaml")
    schema = "create table if not exists orders (id bigint primary key); create extension if not exists amcheck; select 1"
    wait_for("PostgreSQL", partial(sql, schema))
    wait_until_whole()


class Customer(threading.Thread):
    """Commits rows, one after the other."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.rows = set(wait_for("the rows", partial(sql, "select id from orders union select 0"))) - {"0"}
        self.times: list[float] = []
        self.leaves = threading.Event()

    def run(self) -> None:
        while not self.leaves.is_set():
            try:
                with closing(Connection.through_any_node(5)) as connection:
                    while not self.leaves.wait(0.2):
                        row = str(time.time_ns())
                        connection.query(f"insert into orders values ({row})")
                        self.rows.add(row)
                        self.times.append(time.monotonic())
            except OSError:
                self.leaves.wait(1)

    def wait_for_commits(self) -> None:
        enough = len(self.times) + 3
        wait_for("new commits", lambda: len(self.times) >= enough)

    def check_rows(self) -> float:
        """Ends the customer, and gives its longest wait in seconds."""
        self.wait_for_commits()
        self.leaves.set()
        self.join()
        lost = self.rows - set(wait_for("the rows", partial(sql, "select id from orders")))
        assert not lost, f"{len(lost)} confirmed rows are lost"
        sql("select bt_index_check('orders_pkey', true)")
        return max(after - before for before, after in pairwise(self.times))
