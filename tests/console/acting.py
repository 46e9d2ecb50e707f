"""Buttons tell what follows before they act. Tests run in the order of their names."""

import shutil
import subprocess
from base64 import b64decode, b64encode
from pathlib import Path

from browser import Keys, Story, main
from cluster import (
    DATA,
    apply,
    claim,
    deployment,
    get,
    ingress,
    manifest,
    mounting,
    pod_spec,
    pods,
    run,
    service,
    until,
)
from selenium.webdriver.support.select import Select

DEPLOYMENTS = "/r/deployments.apps/default"
EXAMPLES = Path(__file__).parents[2] / "examples"
SCREEN = ".xterm-accessibility-tree"
TOOLS = "example.test/hello:1"
VALUES = {"password": b"old", "raw": b"\xff\x00", "mixed": b"\na\r\nb\n", "spare": b"x"}
COMPOSE = f"name: pasted\nservices:\n  hello:\n    image: {TOOLS}\n    stop_grace_period: 1s\n    environment: [NODE=$WORD]\n"
IS_IN_SIGHT = """
const { left, top } = arguments[0].getBoundingClientRect();
return arguments[0].contains(document.elementFromPoint(left + 8, top + 8));
"""


def load_image(*command):
    with (DATA.parent / "image.tar").open("w") as image:
        subprocess.run(command, stdout=image, check=True)
    run("image load", image.name)


def secret():
    return {key: b64decode(value) for key, value in get("secret login")["data"].items()}


class Acting(Story):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        db = deployment(
            "db",
            env=[{"name": "MODE", "value": "calm"}, {"name": "PASS", "valueFrom": {"secretKeyRef": {"name": "login", "key": "password"}}}],
            envFrom=[{"configMapRef": {"name": "settings"}}],
            livenessProbe={"exec": {"command": ["true"]}, "timeoutSeconds": 30},
            **mounting("files"),
        )
        db["spec"]["strategy"] = {"type": "Recreate"}
        apply(
            manifest("ConfigMap", "pontoon-cluster", metadata={"namespace": "kube-public"}, data={"name": "harbour"}),
            manifest("ConfigMap", "settings", data={"file": "\r\n\tport 1 \r\n</textarea>\r\n"}, binaryData={"raw": "/wA="}),
            manifest("Secret", "login", data={key: b64encode(value).decode() for key, value in VALUES.items()}),
        )
        apply(claim("files"), db, service("db"), ingress("db"))
        load_image(EXAMPLES / "hello/build.sh")
        [cls.db] = pods("db", 1)

    def warns(self, *texts):
        self.see(*texts, within="#question + #warnings")
        self.assertTrue(self.script(IS_IN_SIGHT, self.find("#warnings")))

    def cancel(self):
        self.click(None, "[data-close]")

    def shy_away(self, button, *warnings):
        self.click(button, "main button")
        self.warns(*warnings)
        self.cancel()

    def replace(self, selector, old, new):
        self.fill(selector, self.find(selector).get_property("value").replace(old, new))

    def test_01_a_summary_has_the_address_variables_mounts_and_probes(self):
        self.open(f"{DEPLOYMENTS}/db")
        self.see("db.test", within=".tabs + #addresses a")
        self.see("MODE", "calm", within="#Variables tr")
        self.see("Liveness", "exec [true]", within="#Probes tr")
        self.find("#Mounts [href='/r/persistentvolumeclaims/default/files']")
        self.find("#Variables [href='/r/configmaps/default/settings']")
        self.follow("login", "#Variables a")
        self.see("password", "(hidden)", within="#Data")

    def test_02_a_deletion_warns_by_kind(self):
        for path, *warnings in [
            ("persistentvolumeclaims/default/files", "deleted with its data", self.db),
            ("secrets/default/login", "These pods use it", self.db),
            ("services/default/db", "http://db.test/"),
            ("deployments.apps/default/db", "All its pods end"),
        ]:
            self.open(f"/r/{path}")
            self.shy_away("Delete", *warnings)
        self.open(f"/r/pods/default/{self.db}")
        self.click("Delete")
        self.see("ReplicaSet db-", "replaces it", within="#effects")
        self.assertEqual(self.texts("#warnings"), [])
        self.cancel()
        self.assertEqual(pods("db", 1), [self.db])

    def test_03_a_new_warning_asks_again(self):
        run("create namespace doomed")
        self.open("/r/namespaces/-/doomed")
        self.click("Delete")
        self.warns("Everything in this namespace")
        late = claim("late")
        late["metadata"] |= {"namespace": "doomed", "finalizers": ["example.test/hold"]}
        apply(late)
        self.click(None, "[data-confirm]")
        self.warns("has changed", "lose their data", "late")
        self.confirm()
        self.assertEqual(get("namespace doomed")["status"]["phase"], "Terminating")

    def test_04_scale_and_restart_tell_the_fate_of_their_own_pods(self):
        apply(deployment("greedy", replicas=0, resources={"requests": {"cpu": "500"}}))
        self.open(f"{DEPLOYMENTS}/db")
        self.click("Restart")
        self.warns("down meanwhile")
        self.see(f"{self.db} would end", "would start on node-1", within="#effects")
        self.assertNotIn("doomed", self.texts("dialog")[0])
        self.cancel()
        self.fill("[name=replicas]", "0")
        self.shy_away("Scale", "stops answering")
        run("rollout status deployment/greedy --timeout=90s")
        self.open(f"{DEPLOYMENTS}/greedy")
        self.fill("[name=replicas]", "2")
        self.shy_away("Scale", "greedy-* would fit on no node")
        self.assertEqual(pods("db", 1), [self.db])

    def test_05_a_chosen_revision_returns_without_a_promotion(self):
        def versions():
            return run("get pods -l app=shop -o jsonpath={.items[*].spec.containers[0].env[0].value}").split()

        policy = {"rollout.pontoon/canary": "1", "rollout.pontoon/promotion": "manual", "rollout.pontoon/healthy-for": "1s"}
        for number in [1, 2, 3]:
            apply(deployment("shop", replicas=2, env=[{"name": "V", "value": f"v{number}"}], metadata={"annotations": policy}))
            self.open(f"{DEPLOYMENTS}/shop")
            if number > 1:
                until(lambda: "CanaryAwaitsPromotion" in run("get deployment shop -o json"))
                self.act("Promote", f"Revision {number} goes to all pods", "would end")
            run("rollout status deployment/shop --timeout=90s")
        self.click("Roll back")
        self.see("value: v2", within="dialog .added")
        self.assertNotIn("pontoon/promote", self.find("dialog").text)
        Select(self.find("[name=revision]")).select_by_value("1")
        self.confirm("value: v3", "value: v1", "--to-revision=1")
        until(lambda: versions() == ["v1", "v1"], versions)
        run("rollout status deployment/shop --timeout=90s")
        self.click("Roll back")
        picker = Select(self.find("[name=revision]"))
        self.assertIn("3 · rolled back", picker.options[0].text)
        self.assertEqual(picker.first_selected_option.get_property("value"), "2")
        self.cancel()
        run("delete deployment shop")

    def test_06_a_secret_is_edited_as_text_unless_it_has_changed(self):
        for is_stale in [True, False]:
            self.open("/r/secrets/default/login/edit")
            self.click("Reveal")
            self.see("2 bytes", within="[data-key=raw]")
            self.fill("[data-key=password] textarea", "abcdef123456")
            if is_stale:
                run("label secret login touched=yes")
                self.click("Plan")
                self.see("has changed since you opened it", within="dialog")
                self.cancel()
                self.fill("[data-key=password] textarea", "old")
                self.follow("Summary")
        self.click(None, "[data-key=spare] input")
        self.fill("#new-key", "raw")
        self.click("Plan")
        self.see("The key raw exists", within="#toast")
        self.fill("#new-key", "user")
        self.fill("#new-value", "zoë\n")
        self.click("Plan")
        self.warns("user begins or ends with")
        self.confirm("+abcdef123456", "spare would be removed")
        self.find("#Data")
        self.assertEqual(secret(), {"password": b"abcdef123456", "raw": VALUES["raw"], "mixed": VALUES["mixed"], "user": "zoë\n".encode()})

    def test_07_a_file_keeps_its_line_ends(self):
        self.open("/r/configmaps/default/settings/edit")
        self.replace("[data-key=file] textarea", "port 1", "port 2")
        self.act("Plan", "+\tport 2")
        self.find("#Data")
        stored = get("configmap settings")
        self.assertEqual([stored["data"], stored["binaryData"]], [{"file": "\r\n\tport 2 \r\n</textarea>\r\n"}, {"raw": "/wA="}])

    def test_08_a_compose_file_gets_its_variables(self):
        self.open("/apply")
        self.fill("#text", COMPOSE)
        self.shy_away("Plan", "WORD is not set")
        self.fill("#variables", "# A comment\nWORD='ahoy there'")
        self.act("Plan", "pontoon apply")
        self.see("hello", "1/1", within="#Applications tr")
        self.assertEqual(run("exec -n pasted deployment/hello -- sh -c", "echo $NODE"), "ahoy there")

    def test_09_an_image_without_a_shell_gets_a_debug_container(self):
        (root := DATA.parent / "bare").mkdir()
        shutil.copy("/bin/busybox", root / "sleep")
        load_image(EXAMPLES / "pack.sh", root, "example.test/bare:1", '{"User": "1000:2000"}')
        spec = pod_spec(image="example.test/bare:1", command=["/sleep", "4321"])
        apply(manifest("Pod", "bare", metadata={"labels": {"app": "bare"}}, spec=spec))
        pods("bare", 1)
        self.open("/r/pods/default/bare/shell")
        self.wait(lambda: any(self.texts("#shell-state")))
        self.fill("[name=image]", TOOLS)
        self.fill("#do-debug [name=user]", "7:8")
        self.shy_away("Add debug container", "user 7")
        self.script("arguments[0].value = ''", self.find("#do-debug [name=user]"))
        self.act("Add debug container", "takes the target's user", "cannot be removed", TOOLS)
        self.see("$", within=SCREEN)
        self.press("busybox ps; echo /proc/1/root/sl*", Keys.ENTER)
        self.see("/sleep 4321", "/proc/1/root/sleep", within=SCREEN)

    def test_10_the_shell_takes_text_without_key_events(self):
        self.open(f"/r/pods/default/{self.db}/shell")
        self.see("#", within=SCREEN)
        self.press("echo A b")
        self.browser.execute_cdp_cmd("Input.insertText", {"text": "-$((6*7))\n"})
        self.see("A b-42", within=SCREEN)

    def test_11_pages_name_the_cluster_and_a_phone_the_namespace(self):
        phone = {"width": 390, "height": 800, "deviceScaleFactor": 1, "mobile": True}
        self.see("harbour", within="#cluster-name")
        self.browser.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", phone)
        self.addCleanup(self.browser.execute_cdp_cmd, "Emulation.clearDeviceMetricsOverride", {})
        for path, namespace in [("/", "All namespaces"), ("/r/pods?ns=kube-public", "kube-public"), (f"{DEPLOYMENTS}/db", "default")]:
            self.open(path)
            self.assertEqual(self.texts("#place span"), ["harbour", namespace])
            self.assertIn("harbour", self.browser.title)
            self.assertEqual(self.script("return document.documentElement.scrollWidth"), 390)

    def test_12_a_drain_warns_of_local_volumes_and_offers_to_move_them(self):
        apply(manifest("Pod", "stray", metadata={"labels": {"app": "stray"}}, spec=pod_spec()))
        pods("stray", 1)
        self.open("/r/nodes/-/node-1")
        self.click("Drain")
        self.see("stray has no controller", "choose Force", within="dialog")
        self.click(None, "[name=force]")
        self.warns(f"{self.db} cannot run elsewhere", "files", "nothing replaces it", "no other node")
        self.click(None, "[name=move-volumes]")
        # There is no second node to move to.
        self.see("--move-volumes", within="dialog .command")
        self.see("unable to drain", within="dialog [role=alert]")
        self.cancel()
        self.assertNotIn("unschedulable", get("node node-1")["spec"])
        self.assertEqual(pods("db", 1), [self.db])

    def test_13_history_names_the_fields_and_no_value_of_a_secret(self):
        apply(deployment("idle", replicas=0))
        run("patch deployment idle -p", '{"spec": {"revisionHistoryLimit": 3, "progressDeadlineSeconds": 90}}')
        self.open(f"{DEPLOYMENTS}/idle/history")
        self.see("changed", "(spec.", "1 of 2 fields", within="tbody tr:first-child")
        self.follow(None, "main tbody th a")
        self.see("spec.revisionHistoryLimit: 10 -> 3", "spec.progressDeadlineSeconds: 600 -> 90", within=".pair")
        run("patch secret login -p", '{"stringData": {"password": "treasure"}}')
        self.open("/r/secrets/default/login/history")
        self.see("changed", "(data", within="tbody tr:first-child")
        self.assertNotRegex(self.browser.page_source, "treasure|dHJlYXN1")

    def test_14_a_revision_that_failed_is_not_preselected(self):
        policy = {"rollout.pontoon/auto-rollback": "true"}
        apply(deployment("frail", '[ -z "$BAD" ] && exec sleep 1000', metadata={"annotations": policy}))
        run("rollout status deployment/frail --timeout=90s")
        run("set env deployment/frail BAD=1")
        until(lambda: "rollout.pontoon/rolled-back" in get("deployment frail")["metadata"]["annotations"])
        self.open(f"{DEPLOYMENTS}/frail")
        self.click("Roll back")
        self.confirm("BAD", "--to-revision=1")
        until(lambda: get("deployment frail")["metadata"]["annotations"]["deployment.kubernetes.io/revision"] == "3")
        self.open(f"{DEPLOYMENTS}/frail")
        self.click("Roll back")
        self.warns("Every earlier revision failed")
        self.see("2 · rolled back", within="[name=revision]")
        self.assertEqual(self.texts("[data-confirm]"), [])
        Select(self.find("[name=revision]")).select_by_value("2")
        self.see("BAD", within="dialog .added")
        self.cancel()

    def test_15_a_cordon_warns_of_the_last_node(self):
        self.open("/r/nodes/-/node-1")
        self.shy_away("Cordon", "No other node takes pods")


main()
