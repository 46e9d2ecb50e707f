"""A shop with PostgreSQL on a replicated volume loses the machine that is leader and primary, and no order.

It prints how long each step kept the shop from taking orders. After a failure the machines stay: see machines.py.
"""

import http.client
import json
import sys
import threading
import time
import uuid
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from itertools import pairwise

from machines import HERE, TARGET, Machine, down, enter, run, up, wait_for
from replicas import Volume, shop, wait_until_whole


class Customer(threading.Thread):
    """Orders through one gateway, one item after the other."""

    def __init__(self, gateway: Machine) -> None:
        super().__init__(daemon=True)
        self.gateway = gateway
        self.confirmed: list[tuple[float, str]] = []
        self.failures = 0
        self.leaves = threading.Event()

    def request(self, item: str | None = None) -> list[str] | None:
        """All orders of the shop, if it answers."""
        try:
            with closing(http.client.HTTPConnection(self.gateway.address, timeout=10)) as link:
                link.request("POST" if item else "GET", "/", item, {"Host": "shop.example.test"})
                answer = link.getresponse()
                return list(json.load(answer)) if answer.status == http.client.OK else None
        except (OSError, ValueError, http.client.HTTPException):
            return None

    def run(self) -> None:
        while not self.leaves.wait(0.5):
            item = uuid.uuid4().hex
            if self.request(item):
                self.confirmed.append((time.monotonic(), item))
            else:
                self.failures += 1

    def wait_for_orders(self) -> None:
        enough = len(self.confirmed) + 5
        wait_for("new orders", lambda: len(self.confirmed) >= enough)


@contextmanager
def under_orders(step: str, gateway: Machine) -> Iterator[Customer]:
    customer = Customer(gateway)
    customer.start()
    customer.wait_for_orders()
    earlier = wait_for("the list of orders", customer.request)
    customer.failures = 0
    yield customer
    customer.wait_for_orders()
    customer.leaves.set()
    customer.join()
    times, items = zip(*customer.confirmed, strict=True)
    kept = wait_for("the list of orders", customer.request)
    lost = {*earlier, *items} - set(kept)
    assert not lost, f"{step} has lost the orders {lost}"
    pause = max(after - before for before, after in pairwise(times))
    print(f"{step}: no order for {pause:.1f} s, {customer.failures} failed, all {len(kept)} rows kept", flush=True)


def leader_of(machines: list[Machine]) -> Machine:
    members = json.loads(shop("cluster", "status", "-o", "json"))["members"]
    [url] = (member["api"] for member in members if member["role"] == "leader")
    return next(machine for machine in machines if machine.server_address in url)


def deploy() -> None:
    for image in ("db", "api"):
        run("pontoon", "image", "load", TARGET / f"images/{image}.tar")
    run("pontoon", "apply", "-f", HERE / "compose.yaml")
    # By default, a recovery first syncs each of a thousand files.
    setting = "ALTER SYSTEM SET recovery_init_sync_method = syncfs"
    wait_for("PostgreSQL", partial(shop, "exec", "deploy/db", "--", "psql", "-h", "/tmp", "-c", setting, "postgres"))


def play(machines: list[Machine]) -> None:
    wait_until_whole()
    victim = leader_of(machines)
    survivor = next(machine for machine in machines if machine != victim)
    for target in [survivor, victim] if Volume.read().primary == victim.name else [victim]:
        with under_orders("switchover", survivor):
            shop("volume", "move", "data", "--to", target.name, "--yes")
        wait_until_whole()

    with under_orders("restart of the primary's agent", survivor) as customer:
        victim.shell("systemctl restart pontoon-agent")
        customer.wait_for_orders()
    assert customer.failures == 0, "orders have failed"

    wait_until_whole()
    with under_orders("power cut of the leader and primary", survivor):
        assert (leader_of(machines), Volume.read().primary) == (victim, victim.name), "a role has moved by itself"
        cut = time.monotonic()
        victim.off()
        wait_for("a promotion", lambda: Volume.read().primary not in (None, victim.name))
        print(f"promotion: after {time.monotonic() - cut:.1f} s", flush=True)

    with under_orders("return of the machine", survivor):
        victim.boot()
        wait_until_whole()


if __name__ == "__main__":
    if sys.argv[1:]:
        sys.exit(__doc__)
    enter()
    cluster = up()
    deploy()
    play(cluster)
    down()
