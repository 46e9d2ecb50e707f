"""For each page: what its reader already has, and the proof that the task is done.

To test another page, add a function to `SCENARIOS` under the page's name, and its path to `code` of the
suite in suites.toml:

    def maintenance(lab: Lab, reader: Reader) -> None:
        lab.cluster(servers=1, nodes=1)
        reader.follow(until="uncordon")
        lab.laptop.eventually("pontoon get node n2", "SchedulingDisabled")
        reader.follow()
"""

import json
import os
import re
from collections.abc import Callable
from pathlib import Path

from lab import HERE, HOSTS, HUB, REGISTRY_PASSWORD, S3_KEYS, Computer, Lab
from reader import Reader
from sandbox import Failure

IN_SHOP = "pontoon exec -n shop deployment/web --"
NAME_BACKUP_TARGET = (
    "AWS_ACCESS_KEY_ID={} AWS_SECRET_ACCESS_KEY={} pontoon backup target s3://backups/prod --endpoint https://s3.example.com"
).format(*S3_KEYS)
CAP_SYS_RESOURCE = 24


def run_shop(lab: Lab, node: str, namespace: str = "shop") -> None:
    """Runs shop.yaml on this node, and writes an order to its volume."""
    if HUB not in lab.router.sh("ls /var/lib/"):
        lab.serve_registry(HUB, {"example/shop:1": "shop"})
    manifests = (HERE / "shop.yaml").read_text().replace("@NODE@", node).replace("@NAMESPACE@", namespace)
    lab.laptop.sh("pontoon apply -f - --wait", manifests)
    lab.laptop.sh(f"pontoon exec -n {namespace} deployment/web -- sh -c 'echo order-1 >/data/orders; sync'")


def back_up(lab: Lab) -> None:
    lab.serve_s3()
    lab.laptop.sh(f"{NAME_BACKUP_TARGET}; pontoon backup now --wait")


def expect_orders(machine: Computer, namespace: str = "shop") -> None:
    machine.eventually(f"pontoon exec -n {namespace} deployment/web -- cat /data/orders", r"\Aorder-1$")


def expect_nodes(machine: Computer, names: str) -> None:
    machine.eventually("pontoon get nodes -o 'jsonpath={.items[*].metadata.name}'", rf"\A{names}$")


def expect_pod_to_reach_shop(lab: Lab, node: str) -> None:
    """From a new pod on this node, by the name of its Service."""
    spec = {"nodeName": node, "containers": [{"name": "visitor", "image": "example/shop:1"}]}
    lab.laptop.sh("pontoon apply -f -", json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "visitor"}, "spec": spec}))
    lab.laptop.eventually("pontoon exec visitor -- timeout 3 wget -qO- http://web.shop.svc.cluster.local", "Welcome")


def high_availability(lab: Lab, reader: Reader) -> None:
    for name in ("n1", "n2", "n3"):
        lab.install(name)
    reader.follow()
    for machine in lab.machines.values():
        machine.sh("systemctl is-enabled pontoon-server; systemctl is-enabled pontoon-agent")
    lab.cut_power("n1")
    lab.machines["n2"].eventually("pontoon create namespace written-without-n1")


def add_machine(lab: Lab, reader: Reader) -> None:
    lab.cluster(servers=1)
    run_shop(lab, "n1")
    lab.install("n4")
    reader.follow()
    expect_pod_to_reach_shop(lab, "n4")


def remove_machine(lab: Lab, reader: Reader) -> None:
    lab.cluster(servers=3, nodes=1)
    run_shop(lab, "n3")
    run_shop(lab, "n4", namespace="blog")
    reader.follow(until="Remove a dead machine")
    expect_nodes(lab.laptop, "n1 n2 n4")
    lab.laptop.eventually("pontoon cluster status", "2 of 2")
    expect_orders(lab.laptop)

    back_up(lab)
    lab.cut_power("n4")
    lab.laptop.eventually("pontoon why", "n4")
    reader.follow()
    expect_nodes(lab.laptop, "n1 n2")
    expect_orders(lab.laptop, "blog")


def replace_server(lab: Lab, reader: Reader) -> None:
    lab.cluster(servers=3)
    run_shop(lab, "n1")
    back_up(lab)
    lab.cut_power("n1")
    lab.machines["n2"].eventually("pontoon cluster status || true", "2 of 3")
    lab.install("n1")
    reader.follow()
    expect_orders(lab.machines["n1"])
    lab.cut_power("n2")
    lab.machines["n1"].eventually("pontoon create namespace written-with-the-new-vote")


def firewall(lab: Lab, reader: Reader) -> None:
    lab.cluster(servers=3)
    run_shop(lab, "n1")
    lab.laptop.sh("pontoon expose -n shop deployment/web --name db --type LoadBalancer --port 5432 --target-port 80")
    stranger, visit = lab.router, "curl -sS --max-time 2 --interface 198.51.100.99"
    reader.follow(until="Close a published port")
    stranger.eventually_fails(f"{visit} https://10.0.0.1:6443", "timed out|Timeout")
    stranger.eventually(f"{visit} http://10.0.0.2:5432", "Welcome")
    expect_pod_to_reach_shop(lab, "n2")
    lab.laptop.eventually("pontoon exec visitor -- sh -c 'nc -w 2 $KUBERNETES_SERVICE_HOST 443 -e true'")

    reader.follow()
    stranger.eventually_fails(f"{visit} http://10.0.0.2:5432", "timed out|Timeout")
    lab.laptop.eventually("curl -sS --max-time 2 http://10.0.0.2:5432", "Welcome")


def web_proxy(lab: Lab, reader: Reader) -> None:
    lab.serve_registry(HUB, {"library/busybox:1.37": "shop"})
    lab.serve_s3()
    log = lab.serve_proxy()
    lab.cluster(servers=1, nodes=1)
    lab.laptop.eventually_fails("pontoon image pull docker.io/library/busybox:1.37", "refused")
    reader.follow()
    lab.laptop.sh(f"{NAME_BACKUP_TARGET}; pontoon backup now --wait")
    hosts = set(re.findall(r"CONNECT ([\w.-]+):", log.read_text()))
    if hosts != {HUB, "s3.example.com"}:
        raise Failure(f"the proxy was asked for {hosts}")


def uninstall(lab: Lab, reader: Reader) -> None:
    lab.cluster(servers=1)
    run_shop(lab, "n1")
    reader.follow()
    # Under systemd, the script kills the DNS server with the unit's cgroup. Here it ends a moment after its files.
    lab.machines["n1"].eventually("""
        command -v pontoon-uninstall || grep -sH -e pontoon -e httpd /proc/[0-9]*/comm || grep pontoon /proc/mounts || true
        ls /usr/local/bin /usr/local/lib/systemd/system | grep pontoon || getent passwd pontoon || true
        nft list ruleset; ip -brief link | grep -E '^(p|vx|wg)[0-9a-f]{6}' || ip route show table all | grep -E '10.(96|244)' || true""", r"\A\Z")


def full_disk(lab: Lab, reader: Reader) -> None:
    server, node = lab.install("n1", disk="3g"), lab.install("n2", disk="3g")
    node.sh("echo PONTOON_EVICTION_PRESSURE_TRANSITION_PERIOD=1s >>/etc/pontoon/agent.env")
    lab.join(server, "server", "--no-node")
    lab.join(node, "agent")
    lab.join(lab.install("n3"), "agent")
    lab.laptop.eventually("pontoon wait --for condition=Ready nodes n2 n3")
    run_shop(lab, "n3")

    fill_volume = f"{IN_SHOP} dd if=/dev/zero of=/data/dump bs=1M count=120"
    lab.laptop.eventually_fails(fill_volume, "No space left")
    reader.follow(until="pontoon wait pvc")
    if not int(re.findall(r"CapEff:\s*(\w+)", Path("/proc/self/status").read_text())[0], 16) >> CAP_SYS_RESOURCE & 1:
        print("note   full-disk: without CAP_SYS_RESOURCE a volume grows only while unused, so its pod is stopped meanwhile")
        lab.laptop.sh("pontoon scale -n shop deployment/web --replicas 0")
    reader.follow(until="A node")
    lab.laptop.sh("pontoon scale -n shop deployment/web --replicas 1")
    lab.laptop.eventually(fill_volume)

    lab.laptop.sh(f"pontoon image load --node n2 {large_image(lab, 'example.com/reports:1', mib=32)}")
    leave_free(node, "/var/other-data", mib=16)
    lab.laptop.eventually("pontoon why", "n2")
    reader.follow(until="A server")
    lab.laptop.eventually("pontoon wait node/n2 --for condition=DiskPressure=False")

    leave_free(server, "/var/backups/shop.sql", mib=48)
    lab.laptop.eventually_fails("pontoon create configmap refused-$RANDOM", "disk")
    reader.follow()
    lab.laptop.eventually("pontoon create configmap accepted")


def leave_free(machine: Computer, filler: str, mib: int) -> None:
    """Shrinks the disk to 200 MiB beyond its files, so that filling it takes little memory, and fills it."""
    machine.sh(f"""
        mount -o remount,size=$(($(df -m --output=used /var | tail -1) + 200))m /var
        fallocate -l {200 - mib}M {filler}""")


def large_image(lab: Lab, name: str, mib: int) -> Path:
    (lab.home / "large").mkdir()
    (lab.home / "large/data").write_bytes(os.urandom(mib << 20))
    lab.laptop.sh(f"{HERE}/../../examples/pack.sh {lab.home}/large {name} '{{}}' >large.tar")
    return lab.laptop.user / "large.tar"


def laptop(lab: Lab, reader: Reader) -> None:
    lab.cluster(servers=1)
    lab.laptop.sh("rm -r ~/.kube")
    # The copy is made before the other servers exist, so it names only the first.
    reader.follow(until="Check the result")
    for name in ("n2", "n3"):
        token = lab.machines["n1"].sh("pontoon cluster token create --role server")
        lab.install(name).sh(f"pontoon cluster join https://10.0.0.1:6443 {token}")
    lab.machines["n1"].eventually("pontoon cluster status", "3 of 3")
    reader.follow()
    lab.cut_power("n1")
    lab.laptop.eventually("pontoon --kubeconfig ~/.kube/pontoon create namespace by-pontoon")
    lab.laptop.eventually("kubectl --kubeconfig ~/.kube/proxy/kubeconfig create namespace by-kubectl")


def colleagues(lab: Lab, reader: Reader) -> None:
    lab.cluster(servers=1)
    reader.follow(until="Check the result")
    ann = lab.desk("ann")
    ann.write("~/ann.kubeconfig", lab.laptop.sh("cat ann.kubeconfig"))
    reader.follow(until="Take the access back")
    ann.sh("kubectl --kubeconfig ann.kubeconfig create configmap by-ann")
    lab.laptop.sh("pontoon get -n shop configmap by-ann")
    ann.eventually_fails("pontoon --kubeconfig ann.kubeconfig get secrets -n kube-system", "cannot list")
    reader.follow()
    ann.eventually_fails("pontoon --kubeconfig ann.kubeconfig get pods", "revoked")


def ci(lab: Lab, reader: Reader) -> None:
    lab.serve_registry("registry.example.com", {"shop:1a2b3c4": "shop"}, login=True)
    lab.cluster(servers=1)
    reader.follow(until="compose.yaml")
    job = lab.desk("ci")
    job.env.update(KUBECONFIG_DATA=lab.laptop.sh("cat ci.kubeconfig"), REGISTRY_PASSWORD=REGISTRY_PASSWORD, TAG="1a2b3c4")
    reader.pass_illustration("- run: sh -e deploy.sh")
    reader.follow()
    lab.laptop.eventually("curl -sS --max-time 2 http://10.0.0.1:8080", "Welcome")
    job.eventually_fails(". ~/.session; pontoon get secrets -n kube-system", "cannot list")


def private_registry(lab: Lab, reader: Reader) -> None:
    # Two images, so that the second way cannot use what the first one has pulled.
    lab.serve_registry("registry.example.com", {"shop:1": "shop", "shop:2": "whoami"}, login=True)
    company_ca = lab.make_ca("company")
    lab.serve_registry("images.example.com", {"tool:1": "shop"}, port=5000, ca="company")
    lab.cluster(servers=1)
    lab.laptop.env["REGISTRY_PASSWORD"] = REGISTRY_PASSWORD
    lab.laptop.write("compose.yaml", "{name: shop, services: {web: {image: 'registry.example.com/shop:1', ports: ['8080:80']}}}")
    lab.laptop.eventually_fails("pontoon image pull registry.example.com/shop:1", "(?i)unauthorized|login")
    reader.follow(until="A registry with its own CA")
    lab.laptop.eventually("curl -sS --max-time 2 http://10.0.0.1:8080", "Welcome")

    lab.laptop.eventually_fails("pontoon image pull images.example.com:5000/tool:1", "certificate")
    lab.machines["n1"].write("ca.crt", company_ca.read_text())
    reader.follow()
    lab.laptop.sh("pontoon image pull images.example.com:5000/tool:1")


def own_certificate(lab: Lab, reader: Reader) -> None:
    def get_certificate() -> None:
        certificate, key = lab.certify("shop.example.com")
        lab.laptop.sh(f"cp {certificate} fullchain.pem; cp {key} key.pem; openssl pkey -in key.pem -pubout >public.pem")

    lab.cluster(servers=1)
    run_shop(lab, "n1")
    get_certificate()
    reader.follow(until="Renew the certificate")
    get_certificate()
    reader.follow()
    lab.laptop.eventually("curl -sS --pinnedpubkey public.pem https://shop.example.com", "Welcome")


def client_ip(lab: Lab, reader: Reader) -> None:
    lab.serve_registry(HUB, {"traefik/whoami:v1.10": "whoami"})
    lab.cluster(servers=1, nodes=1)
    # The pod must not be on the first node, where the Service would keep the address without the page's help.
    lab.laptop.sh("pontoon cordon n1")
    forwarding = "curl -sS -H 'X-Forwarded-For: 192.0.2.1' http://whoami.example.com"
    as_cdn = f"{forwarding} --interface {HOSTS['proxy.example.com']}"
    reader.follow(until="Behind a CDN")
    lab.router.eventually(as_cdn, f"^X-Forwarded-For: {HOSTS['proxy.example.com']}$")
    reader.follow(until="Through a LoadBalancer")
    lab.router.eventually(as_cdn, "^X-Forwarded-For: 192.0.2.1")
    lab.laptop.eventually(forwarding, f"^X-Forwarded-For: {lab.laptop.address}$")
    lab.laptop.eventually("curl -sS --max-time 2 http://10.0.0.1:8080", r"^RemoteAddr: 10\.")
    reader.follow()


def backups(lab: Lab, reader: Reader) -> None:
    lab.serve_s3()
    lab.cluster(servers=1)
    run_shop(lab, "n1")
    reader.follow(until="Restore a PVC")
    lab.laptop.sh(f"{IN_SHOP} rm /data/orders")
    reader.follow()
    expect_orders(lab.laptop)
    lab.laptop.eventually("pontoon backup target", "^Every: +(60m|1h)$")


SCENARIOS: dict[str, Callable[[Lab, Reader], None]] = {
    scenario.__name__.replace("_", "-"): scenario
    for scenario in (
        high_availability, add_machine, remove_machine, replace_server, firewall, web_proxy, uninstall, full_disk,
        laptop, colleagues, ci, private_registry, own_certificate, client_ip, backups,
    )
}
