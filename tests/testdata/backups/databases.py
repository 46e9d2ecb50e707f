"""Writes to PostgreSQL or SQLite, or checks a restored copy. `harness/databases.rs` runs it as root.

usage: databases.py live|restored|check postgres|sqlite small|large VOLUMES REPORTS

`live` writes, and the other modes check. A pod gives its namespace as the mode, and answers probes.
VOLUMES has the directories `data` and, for PostgreSQL, `wal`. REPORTS is in no backup, and has:

  starts       a line for each start of the writing pod
  N.commits    a line for each commit of writer N: its number, and microseconds since the one before
  N.required   the number of commits that a copy must have
  verdict      `ok`, or what is wrong with the copy
  MODE.log     the output of this program and of PostgreSQL
"""

import itertools
import os
import random
import socket
import sqlite3
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable
from pathlib import Path

MODE, ENGINE, SIZE = sys.argv[1:4]
VOLUMES, REPORTS = map(Path, sys.argv[4:6])
IS_SMALL = SIZE == "small"
# With their indexes, the large number of accounts takes 1 GB.
ACCOUNTS = 5_000 if IS_SMALL else 6_200_000
# A writer's history wraps around here, so that a long run fills no volume.
HISTORY_ROWS = 10_000
# Too short for a backup to find the volume idle.
COMMIT_PAUSE_SECONDS = 0.04 if IS_SMALL else 0
CHECKPOINT_PAUSE_SECONDS = 0.5
WRITERS = (0, 1)
NOBODY = 65534
PROBE_PORT = 8080

SCHEMA = f"""
BEGIN;
CREATE TABLE accounts (id int, balance int, filler text);
INSERT INTO accounts
  WITH RECURSIVE ids(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < {ACCOUNTS})
  SELECT id, 0, '{"x" * 90}' FROM ids;
CREATE UNIQUE INDEX by_id ON accounts (id);
CREATE INDEX by_balance ON accounts (balance);
CREATE TABLE tellers (id int PRIMARY KEY, balance int, commits int);
INSERT INTO tellers VALUES (0, 0, 0), (1, 0, 0);
CREATE TABLE history (id int PRIMARY KEY, amount int, commits int);
COMMIT;
"""

TRANSFER = """
BEGIN;
UPDATE accounts SET balance = balance + {amount} WHERE id = {account};
UPDATE tellers SET balance = balance + {amount}, commits = commits + 1 WHERE id = {writer};
INSERT INTO history VALUES ({row}, {amount}, 1) ON CONFLICT (id)
  DO UPDATE SET amount = history.amount + {amount}, commits = history.commits + 1;
COMMIT;
"""

# The queries of each group must give the same number.
INVARIANTS = [
    ["count(*) FROM accounts", str(ACCOUNTS)],
    ["sum(balance) FROM accounts", "sum(balance) FROM tellers", "sum(amount) FROM history"],
    ["sum(commits) FROM tellers", "sum(commits) FROM history"],
]


class DatabaseError(Exception):
    """A database fails, or has the wrong contents."""


class Sqlite:
    """A connection. Writer 0 has a database with a WAL, and writer 1 one with a rollback journal."""

    def __init__(self, writer: int) -> None:
        self.journal = ("wal", "delete")[writer]
        self.connection = sqlite3.connect(VOLUMES / f"data/{self.journal}.db", isolation_level=None)
        self.execute("PRAGMA wal_autocheckpoint = 50")

    @classmethod
    def start(cls, is_new: bool) -> None:
        if is_new:
            for database in map(cls, WRITERS):
                database.execute(f"PRAGMA journal_mode = {database.journal}; {SCHEMA}")

    @classmethod
    def check_structure(cls) -> None:
        for database in map(cls, WRITERS):
            if (result := database.select("* FROM pragma_integrity_check")) != "ok":
                raise DatabaseError(f"integrity_check of {database.journal}.db: {result}")

    def execute(self, statements: str) -> None:
        self.connection.executescript(statements)

    def select(self, query: str) -> str:
        return str(self.connection.execute(f"SELECT {query}").fetchall()[0][0])


class Postgres:
    """A connection. Both writers use one database."""

    DATA = VOLUMES / "data/pg"
    SOCKET = f"@databases-{os.getpid()}"

    def __init__(self, _writer: int = 0) -> None:
        self.psql = subprocess.Popen(
            self.command("psql -XqAt -v ON_ERROR_STOP=1"),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        )

    @classmethod
    def command(cls, words: str) -> list[str]:
        """The program ends with this one. Its System V memory goes with its IPC namespace."""
        programs = max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parent
        return [
            "env", "-C", "/", f"PGDATA={cls.DATA}", f"PGHOST={cls.SOCKET}", "PGUSER=postgres",
            "unshare", "--ipc", "setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups",
            "--pdeathsig=QUIT", *f"{programs}/{words}".split(),
        ]

    @classmethod
    def run(cls, words: str) -> None:
        if code := subprocess.call(cls.command(words)):
            raise DatabaseError(f"{words} exited with {code}")

    @classmethod
    def initdb(cls) -> None:
        cls.run(
            "initdb -U postgres --auth=trust --no-locale --no-sync --data-checksums"
            f" --wal-segsize={1 if IS_SMALL else 16} --waldir={VOLUMES / 'wal/pg'}"
        )
        # A relative link also works where restic puts the volumes.
        (cls.DATA / "pg_wal").unlink()
        (cls.DATA / "pg_wal").symlink_to("../../wal/pg")

    @classmethod
    def serve(cls) -> None:
        settings = f"-k {cls.SOCKET} --listen_addresses= --dynamic_shared_memory_type=sysv --jit=off"
        settings += " --wal_level=minimal --max_wal_senders=0 --log_checkpoints=off --max_connections=10"
        if IS_SMALL:
            settings += " --shared_buffers=4MB --maintenance_work_mem=1MB --autovacuum_naptime=10"
            settings += " --min_wal_size=2MB --max_wal_size=8MB"
        if MODE != "live":
            settings += " --fsync=off --autovacuum=off"
        # Another process may have the pid that it names.
        lock = cls.DATA / "postmaster.pid"
        lock.unlink(missing_ok=True)
        server = subprocess.Popen(cls.command(f"postgres {settings}"))
        while server.poll() is None:
            try:
                if "ready" in lock.read_text().split():
                    return
            except FileNotFoundError:
                pass
            time.sleep(0.02)
        raise DatabaseError("PostgreSQL does not start")

    @classmethod
    def start(cls, is_new: bool) -> None:
        if is_new:
            cls.initdb()
        cls.serve()
        if is_new:
            # The templates are two thirds of the files of a small database.
            cls().execute(f"""
                UPDATE pg_database SET datistemplate = false;
                DROP DATABASE template0; DROP DATABASE template1;
                CREATE EXTENSION amcheck; {SCHEMA} VACUUM ANALYZE; CHECKPOINT;""")
        if IS_SMALL:
            in_background(cls().make_checkpoints)

    @classmethod
    def check_structure(cls) -> None:
        cls.serve()
        cls.run("pg_amcheck --heapallindexed --parent-check postgres")

    def make_checkpoints(self) -> None:
        """Each one recycles the WAL that an earlier copy of the data would need."""
        while True:
            self.select("pg_switch_wal()")
            self.execute("CHECKPOINT;")
            time.sleep(CHECKPOINT_PAUSE_SECONDS)

    def execute(self, statements: str) -> None:
        self.ask(f"{statements}\n\\echo done")

    def select(self, query: str) -> str:
        return self.ask(f"SELECT {query};")

    def ask(self, text: str) -> str:
        assert self.psql.stdout
        print(text, file=self.psql.stdin, flush=True)
        if not (line := self.psql.stdout.readline()):
            raise DatabaseError(f"psql has failed at: {text}")
        return line.strip()


Engine = type[Postgres] | type[Sqlite]


def in_background(work: Callable[..., None], *arguments: object) -> None:
    threading.Thread(target=work, args=arguments, daemon=True).start()


def end_pod(failure: threading.ExceptHookArgs) -> None:
    """So a writer's failure shows as a restart."""
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def answer_probes() -> None:
    """Each answer needs a write to the volume, so either kind of freeze delays it."""
    listener = socket.create_server(("", PROBE_PORT))
    while True:
        try:
            with listener.accept()[0] as connection:
                connection.recv(4096)
                os.utime(VOLUMES / "data")
                connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
        except ConnectionError:
            pass  # The probe has timed out, or its agent was killed.


def count_commits(database: Postgres | Sqlite, writer: int) -> int:
    return int(database.select(f"commits FROM tellers WHERE id = {writer}"))


def transfer(engine: Engine, writer: int) -> None:
    database, choices, last = engine(writer), random.Random(writer), time.monotonic_ns()
    with open(REPORTS / f"{writer}.commits", "ab", buffering=0) as log:
        for number in itertools.count(count_commits(database, writer) + 1):
            amount, account = choices.randint(-5000, 5000), choices.randint(1, ACCOUNTS)
            row = writer * HISTORY_ROWS + number % HISTORY_ROWS
            database.execute(TRANSFER.format(amount=amount, account=account, writer=writer, row=row))
            before, last = last, time.monotonic_ns()
            log.write(f"{number} {(last - before) // 1000}\n".encode())
            time.sleep(COMMIT_PAUSE_SECONDS)


def write(engine: Engine) -> None:
    with open(REPORTS / "starts", "a") as starts:
        is_new = starts.tell() == 0
        print(time.ctime(), file=starts)
    engine.start(is_new)
    for writer in WRITERS:
        in_background(transfer, engine, writer)


def check_contents(database: Postgres | Sqlite, writer: int) -> None:
    for queries in INVARIANTS:
        results = {query: database.select(query) for query in queries}
        if len(set(results.values())) > 1:
            raise DatabaseError(f"these differ: {results}")
    required = int((REPORTS / f"{writer}.required").read_text())
    if (present := count_commits(database, writer)) < required:
        raise DatabaseError(f"writer {writer} has {present} of {required} acknowledged commits")


def check(engine: Engine) -> None:
    verdict = "ok"
    try:
        engine.check_structure()
        for writer in WRITERS:
            check_contents(engine(writer), writer)
    except (DatabaseError, sqlite3.DatabaseError, BrokenPipeError) as error:
        verdict = str(error)
    (REPORTS / "verdict.new").write_text(verdict)
    (REPORTS / "verdict.new").rename(REPORTS / "verdict")


def main() -> None:
    with open(REPORTS / f"{MODE}.log", "a" if MODE == "live" else "w") as log:
        os.dup2(log.fileno(), 1)
        os.dup2(log.fileno(), 2)
    engine: Engine = Postgres if ENGINE == "postgres" else Sqlite
    threading.excepthook = end_pod
    (write if MODE == "live" else check)(engine)
    if MODE != "check":
        answer_probes()


if __name__ == "__main__":
    main()
