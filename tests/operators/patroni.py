"""Patroni runs PostgreSQL with two members, while a client inserts rows."""

import json
import re
from functools import partial
from pathlib import Path

from cluster import Cluster, eventually, expect
from official_images import PATH, POSTGRES
from packing import Image, Packages

MANIFEST = Path(__file__).resolve().parent / "manifests/patroni.yaml"
# Debian's package needs the library of one store. Otherwise apt would choose etcd's.
PACKAGES = Packages("patroni", POSTGRES.packages, ("patroni", "python3-kubernetes"))
ENVIRONMENT = [f"{PATH}:/usr/lib/postgresql/15/bin", "LANG=C.UTF-8", "PGUSER=postgres"]
IMAGE = Image(("example.test/patroni:1",), PACKAGES, ("postgres",), {"Env": ENVIRONMENT, "User": "999:999"})

NAMESPACE = "database"
MEMBERS = ("db-0", "db-1")
SETTINGS_ON_DISK = "/data/postgresql/patroni.dynamic.json"


class Database:
    def __init__(self, cluster: Cluster) -> None:
        self.kubectl, self.get = partial(cluster.kubectl, NAMESPACE), partial(cluster.get, NAMESPACE)

    def install(self) -> None:
        self.kubectl("apply", "-f", MANIFEST)
        self.wait_for_pair()
        self.query("db", "CREATE TABLE orders (id uuid PRIMARY KEY)")
        self.check_rows()

    def query(self, service: str, statement: str) -> str:
        return self.kubectl("exec", "deploy/client", "--", "timeout", "30", "psql", "-Ath", service, "-c", statement)

    def patronictl(self, *words: str) -> str:
        return self.kubectl("exec", MEMBERS[0], "--", "patronictl", "-c", "/etc/patroni/patroni.yaml", *words)

    def annotation(self, endpoints: str, key: str) -> str:
        return self.kubectl("get", "endpoints", endpoints, "-o", f"jsonpath={{.metadata.annotations.{key}}}")

    def identifier(self, service: str = "db") -> str:
        return self.query(service, "SELECT system_identifier FROM pg_control_system()")

    def wait_for_pair(self) -> None:
        """Patroni, PostgreSQL and the Services agree on one primary and one replica of the same database."""

        def roles() -> list[tuple[str, str]]:
            # A member that has not reported yet has no state.
            return sorted((it["Role"], it.get("State", "")) for it in json.loads(self.patronictl("list", "--format=json")))

        eventually("the members", roles, [("Leader", "running"), ("Sync Standby", "running")])
        for service, recovers in (("db", "f"), ("db-replica", "t")):
            eventually(f"the recovery at {service}", partial(self.query, service, "SELECT pg_is_in_recovery()"), recovers)
            expect(f"the system identifier at {service}", self.identifier(service), self.annotation("db-config", "initialize"))

    def acknowledged(self) -> set[str]:
        return set(re.findall(r"^acknowledged (\S+)$", self.kubectl("logs", "deploy/client"), re.MULTILINE))

    def check_rows(self, earlier: frozenset[str] = frozenset()) -> None:
        """Further rows are accepted, and both members have the `earlier` rows and all acknowledged ones."""
        enough = len(self.acknowledged()) + 10
        eventually("further rows", lambda: min(len(self.acknowledged()), enough), enough)
        rows = self.acknowledged() | earlier

        def missing(service: str) -> set[str]:
            return rows - set(self.query(service, "SELECT id FROM orders").split())

        for service in ("db", "db-replica"):
            eventually(f"the rows that {service} lacks", partial(missing, service), set())

    def wait_for_setting(self, name: str, value: str) -> None:
        for service in ("db", "db-replica"):
            eventually(f"{name} at {service}", partial(self.query, service, f"SHOW {name}"), value)


def it_starts_a_primary_and_a_replica_of_one_database(cluster: Cluster) -> None:
    cluster.kubectl(NAMESPACE, "create", "namespace", NAMESPACE)
    Database(cluster).install()
    cluster.wait_until_healthy()


def a_switchover_keeps_all_rows(cluster: Cluster) -> None:
    database = Database(cluster)
    primary = database.annotation("db", "leader")
    [replica] = set(MEMBERS) - {primary}
    database.patronictl("switchover", "--force", "--master", primary, "--candidate", replica)
    eventually("the holder of the lock", partial(database.annotation, "db", "leader"), replica)
    database.wait_for_pair()
    address = database.get("pod", replica)["status"]["podIP"]
    expect("the address behind the primary's Service", database.query("db", "SELECT host(inet_server_addr())"), address)
    database.check_rows()


def the_power_cut_of_the_leader_keeps_all_rows(cluster: Cluster) -> None:
    database = Database(cluster)
    with cluster.without_leader():
        # PostgreSQL would go on for a while without any server. A new setting shows that both members reach one.
        database.patronictl("edit-config", "--force", "--pg", "work_mem=5MB")
        database.wait_for_setting("work_mem", "5MB")
        renewed = database.annotation("db", "renewTime")
        eventually("a renewal of the lock", lambda: database.annotation("db", "renewTime") > renewed)
        database.wait_for_pair()
        database.check_rows()
    cluster.wait_until_healthy()


def it_is_removed_and_installed_again(cluster: Cluster) -> None:
    database = Database(cluster)
    former = database.identifier()
    # A member that still runs would write its Endpoints again.
    database.kubectl("delete", "statefulset/db", "--cascade=foreground")
    database.kubectl("delete", "-f", MANIFEST, "--ignore-not-found")
    # The switchover made these Endpoints. They never had a Service, so they stay.
    eventually("what is left", partial(database.kubectl, "get", "pods,pvc,endpoints", "-o", "name"), "endpoints/db-failover")
    database.install()
    expect("whether the database is a new one", database.identifier() != former, True)


def its_deleted_namespace_is_restored_with_rows_and_configuration(cluster: Cluster) -> None:
    database = Database(cluster)
    database.patronictl("edit-config", "--force", "--pg", "work_mem=7MB")
    database.wait_for_setting("work_mem", "7MB")
    # Patroni falls back on this file, which would hide a loss of the Endpoints.
    for member in MEMBERS:
        remove = ("sh", "-c", f"grep -o 7MB {SETTINGS_ON_DISK} && rm {SETTINGS_ON_DISK}")
        eventually(f"the settings on {member}'s disk", partial(database.kubectl, "exec", member, "--", *remove), "7MB")
    identifier, configuration = database.identifier(), database.patronictl("show-config")
    rows = frozenset(database.acknowledged())
    target = cluster.desk.home / "backups"
    target.mkdir()
    cluster.pontoon("backup", "target", target)
    cluster.pontoon("backup", "now", "--wait")
    cluster.kubectl(NAMESPACE, "delete", "namespace", NAMESPACE)
    cluster.pontoon("restore", f"namespace/{NAMESPACE}", "--yes")
    database.wait_for_pair()
    expect("the system identifier", database.identifier(), identifier)
    database.check_rows(rows)
    expect("Patroni's configuration", database.patronictl("show-config"), configuration)
    database.wait_for_setting("work_mem", "7MB")


STEPS = (
    it_starts_a_primary_and_a_replica_of_one_database,
    a_switchover_keeps_all_rows,
    the_power_cut_of_the_leader_keeps_all_rows,
    it_is_removed_and_installed_again,
    its_deleted_namespace_is_restored_with_rows_and_configuration,
)
