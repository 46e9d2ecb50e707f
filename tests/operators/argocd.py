"""Argo CD deploys two sites from git: one with client-side apply, and one with server-side apply."""

import json
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from string import Template

from cluster import Cluster, Host, Object, eventually, expect
from official_images import BASE, PATH
from packing import Image, Packages

HERE = Path(__file__).resolve().parent
MANIFESTS = HERE / "manifests"
PACKAGES = Packages("argocd", BASE, ("git", "redis-server", "busybox"), {"argocd-cli=3.4": "argocd"})
IMAGE = Image(("example.test/argocd:1",), PACKAGES, (str(HERE / "images/argocd"),), {"Env": [PATH], "User": "999:999"})

SERVE = "busybox httpd -f -p 8080 -h /tmp"
# Without a readiness probe, such a pod replaces a good one before it fails.
CRASH = f"timeout 10 {SERVE}"
ROLLBACK = {"rollout.pontoon/auto-rollback": "true", "rollout.pontoon/healthy-for": "30s"}
REPLICAS = 2


class Application:
    """An Application, with the repository and the namespace of the same name."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster, self.name = cluster, name
        self.kubectl, self.get = partial(cluster.kubectl, name), partial(cluster.get, name)

    def create(self, manifest: str) -> None:
        self.cluster.kubectl("argocd", "exec", "deploy/git", "--", "git", "init", "--initial-branch=main", self.name)
        self._git("git config user.name test; git config user.email test@example.test")
        self._commit(manifest)
        template = Template((MANIFESTS / "application.yaml").read_text())
        application = template.substitute(name=self.name, server_side=json.dumps(self.name == "server-side"))
        self.cluster.kubectl("argocd", "apply", "-f", "-", stdin=application)

    def push(self, manifest: str) -> None:
        self._commit(manifest)
        self._refresh()

    def revert(self) -> None:
        self._git("git revert --no-edit HEAD")
        self._refresh()

    def sync_again(self) -> None:
        """Applies all of the newest commit, as the button does. Returns when that has ended, in whatever way."""
        eventually(f"the end of {self.name}'s sync", lambda: "operation" not in self._read())
        self._patch({"operation": {"sync": {"syncOptions": self._read()["spec"]["syncPolicy"]["syncOptions"]}}})
        eventually(f"the end of {self.name}'s further sync", lambda: "operation" not in self._read())

    def wait_until(self, **expected: str) -> None:
        """Waits for the newest commit to be Synced, and for the `health` or the operation's `phase`."""
        head = self._git("git rev-parse HEAD")
        expected |= {"sync": "Synced", "compared": head, "applied": head, "errors": ""}

        def state() -> dict[str, object]:
            status = self._read().get("status", {})
            sync, operation = status.get("sync", {}), status.get("operationState", {})
            found = {
                "health": status.get("health", {}).get("status"),
                "phase": operation.get("phase"),
                "sync": sync.get("status"),
                "compared": sync.get("revision"),
                "applied": operation.get("syncResult", {}).get("revision"),
                "errors": " ".join(it["message"] for it in status.get("conditions", []) if it["type"] != "SyncError"),
            }
            return {key: found[key] for key in expected}

        eventually(f"the application {self.name}", state, expected)

    def page(self, node: Host, port: int = 80) -> str:
        request = ("--max-time", "70", "--header", f"Host: {self.name}.example.test", f"http://{node.address}:{port}/")
        return self.cluster.desk.run("curl", "--silent", "--show-error", "--fail", *request).stdout.strip()

    def _read(self) -> Object:
        return self.cluster.get("argocd", "application", self.name)

    def _patch(self, patch: Object) -> None:
        self.cluster.kubectl("argocd", "patch", "application", self.name, "--type=merge", "--patch", json.dumps(patch))

    def _refresh(self) -> None:
        """What a git server's webhook causes. Argo CD polls only every three minutes."""
        self._patch({"metadata": {"annotations": {"argocd.argoproj.io/refresh": "normal"}}})

    def _commit(self, manifest: str) -> None:
        self._git("cat >all.yaml; git add all.yaml; git commit --message change", manifest)

    def _git(self, script: str, stdin: str = "") -> str:
        return self.cluster.kubectl("argocd", "exec", "-i", "deploy/git", "--", "sh", "-ec", f"cd {self.name}; {script}", stdin=stdin)


class Site(Application):
    """An application of site.yaml."""

    def manifest(self, version: str, greeting: str, annotations: Mapping[str, str] | None = None, command: str = SERVE) -> str:
        values = {"version": version, "greeting": greeting, "annotations": json.dumps(annotations or {}), "command": command}
        return Template((MANIFESTS / "site.yaml").read_text()).substitute(values, name=self.name)

    def wait_for_sync(self, version: str, greeting: str) -> None:
        self.wait_until(health="Healthy", phase="Succeeded")
        expect(f"the output of {self.name}'s hook", self.kubectl("logs", "job/hook"), f"{version} {greeting}")

    def wait_for_page(self, version: str, greeting: str) -> None:
        for node in self.cluster.nodes:
            eventually(f"{self.name}'s page at {node.hostname}", partial(self.page, node), f"{version} {greeting} v1")

    def wait_for_deployment(self, version: str, greeting: str) -> None:
        self.wait_for_sync(version, greeting)
        self.wait_for_page(version, greeting)

    def condition(self, kind: str) -> Object:
        conditions = self.get("deployment/web")["status"]["conditions"]
        return next((it for it in conditions if it["type"] == kind), {})

    def versions(self) -> list[str]:
        """Those of its pods, also of the terminating ones."""
        return [pod["metadata"]["labels"]["version"] for pod in self.get("pods", "-l", "app=web")["items"]]

    def replica_set(self, version: str) -> Object:
        found: list[Object] = self.get("replicasets", "-l", f"version={version}")["items"]
        expect(f"{self.name}'s ReplicaSets of {version}", len(found), 1)
        return found[0]

    def standing(self, version: str) -> object:
        return self.replica_set(version)["metadata"]["annotations"].get("rollout.pontoon/standing")

    def pods_created(self, version: str) -> int:
        """Events count also the pods that lived between two looks."""
        selector = f"reason=SuccessfulCreate,involvedObject.name={self.replica_set(version)['metadata']['name']}"
        return sum(event.get("count") or 1 for event in self.get("events", "--field-selector", selector)["items"])


def sites(cluster: Cluster) -> list[Site]:
    return [Site(cluster, name) for name in ("client-side", "server-side")]


def it_starts(cluster: Cluster) -> None:
    cluster.kubectl("argocd", "apply", "-f", MANIFESTS / "argocd.yaml")
    cluster.kubectl("argocd", "wait", "--for=condition=Established", "crd", "--all", "--timeout=1h")
    cluster.kubectl("argocd", "apply", "-f", MANIFESTS / "project.yaml")
    cluster.kubectl("argocd", "wait", "--for=condition=Available", "deployment", "--all", "--timeout=1h")


def the_sites_become_synced_and_healthy(cluster: Cluster) -> None:
    for site in sites(cluster):
        site.create(site.manifest("v1", "hello", ROLLBACK))
    for site, operation in zip(sites(cluster), ("Update", "Apply"), strict=True):
        site.wait_for_deployment("v1", "hello")
        managers = site.get("pvc/data", "--show-managed-fields")["metadata"]["managedFields"]
        operations = {it["operation"] for it in managers if it["manager"] == "argocd-controller"}
        expect(f"how Argo CD wrote {site.name}'s PVC", operations, {operation})


def a_later_commit_is_deployed(cluster: Cluster) -> None:
    for site in sites(cluster):
        site.push(site.manifest("v2", "welcome", ROLLBACK))
    for site in sites(cluster):
        site.wait_for_deployment("v2", "welcome")


def self_heal_undoes_a_manual_change(cluster: Cluster) -> None:
    for site in sites(cluster):
        site.kubectl("patch", "configmap/web", "--patch", '{"data": {"GREETING": "manual"}}')
    for site in sites(cluster):
        greeting = partial(site.kubectl, "get", "configmap/web", "-o", "jsonpath={.data.GREETING}")
        eventually(f"{site.name}'s greeting", greeting, "welcome")
        site.wait_for_deployment("v2", "welcome")


def a_bad_commit_ends_good_pods_at_most_once(cluster: Cluster) -> None:
    for site in sites(cluster):
        eventually(f"the end of {site.name}'s trial", partial(site.standing, "v2"), "good")
        site.push(site.manifest("bad", "welcome", ROLLBACK, CRASH))
    for site in sites(cluster):
        site.wait_until(health="Degraded")
        expect(f"{site.name}'s bad revision", site.standing("bad"), "failed")
        expect(f"{site.name}'s progress", site.condition("Progressing").get("reason"), "ProgressDeadlineExceeded")
        eventually(f"{site.name}'s pods", site.versions, ["v2"] * REPLICAS)
        # A generation counts each scaling, however short it was.
        generations = [site.replica_set(it)["metadata"]["generation"] for it in ("v2", "bad")]
        for _ in range(2):
            site.sync_again()
        site.wait_until(health="Degraded")
        site.wait_for_page("v2", "welcome")
        later = [site.replica_set(it)["metadata"]["generation"] for it in ("v2", "bad")]
        expect(f"the generations of {site.name}'s ReplicaSets after further syncs", later, generations)
        created = site.pods_created("v2")
        expect(f"{site.name} created {created} good pods; at most two sets", REPLICAS <= created <= 2 * REPLICAS, True)


def a_revert_in_git_leaves_no_fault(cluster: Cluster) -> None:
    for site in sites(cluster):
        site.revert()
    for site in sites(cluster):
        site.wait_for_deployment("v2", "welcome")
    cluster.wait_until_healthy()


def a_sleeping_deployment_holds_no_sync_up(cluster: Cluster) -> None:
    sleep = {"pontoon/sleep-after": "10s"}
    for site in sites(cluster):
        site.push(site.manifest("v3", "evening", sleep))
    for site in sites(cluster):
        site.wait_for_sync("v3", "evening")
        eventually(f"{site.name}'s pods", site.versions, [])
        asleep = site.condition("Sleeping")
        expect(f"whether {site.name} sleeps", asleep.get("status"), "True")
        site.push(site.manifest("v3", "morning", sleep))
        site.wait_for_sync("v3", "morning")
        expect(f"{site.name}'s sleep after the sync", site.condition("Sleeping"), asleep)
        site.wait_for_page("v3", "morning")


def a_load_balancer_from_git_does_not_take_port_80(cluster: Cluster) -> None:
    for site in sites(cluster):
        site.push(site.manifest("v4", "awake"))
    for site in sites(cluster):
        site.wait_for_deployment("v4", "awake")
    newcomer = Application(cluster, "newcomer")
    newcomer.create((MANIFESTS / "newcomer.yaml").read_text())
    newcomer.wait_until(phase="Succeeded")
    for node in cluster.nodes:
        eventually(f"the free port at {node.hostname}", partial(newcomer.page, node, 8080), "newcomer")
        for site in sites(cluster):
            expect(f"{site.name}'s page at {node.hostname}", site.page(node), "v4 awake v1")
    expect("the addresses of the Service on port 80", newcomer.get("service/http")["status"]["loadBalancer"].get("ingress"), None)
    newcomer.wait_until(health="Progressing")
    cluster.kubectl("argocd", "delete", "application", newcomer.name)
    expect("what the deleted application left", newcomer.kubectl("get", "deployments,services", "-o", "name"), "")


def it_deploys_after_the_power_cut_of_the_leader(cluster: Cluster) -> None:
    with cluster.without_leader():
        for site in sites(cluster):
            site.push(site.manifest("v5", "still-here"))
        for site in sites(cluster):
            site.wait_for_deployment("v5", "still-here")
    cluster.wait_until_healthy()


STEPS = (
    it_starts,
    the_sites_become_synced_and_healthy,
    a_later_commit_is_deployed,
    self_heal_undoes_a_manual_change,
    a_bad_commit_ends_good_pods_at_most_once,
    a_revert_in_git_leaves_no_fault,
    a_sleeping_deployment_holds_no_sync_up,
    a_load_balancer_from_git_does_not_take_port_80,
    it_deploys_after_the_power_cut_of_the_leader,
)
