"""The overview tells three levels apart, and acknowledges a finding."""

from browser import Story, main
from cluster import apply, deployment, manifest, run, service

BADGES = "return [...document.querySelectorAll('.finding > .state')].map((it) => [it.textContent, getComputedStyle(it).color])"
# Two updates in one turn, so that none of the server's comes between.
REPLACE_LINK = """
let socket;
WebSocket.prototype.send = function () { socket = this; };
dispatchEvent(new PopStateEvent("popstate"));
const show = (...parts) => socket.onmessage({ data: JSON.stringify({ type: "page", parts }) });
const undo = '<p><a href="/history/7">Undo</a></p>';
show(undo);
const link = document.querySelector("main a");
show('<p>Affects <a href="/shop">shop</a></p>', undo);
return link.getAttribute("href");
"""


class Levels(Story):
    def test_levels_differ_and_an_acknowledged_fault_is_not_green(self):
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "absent"}
        apply(
            deployment("greedy", resources={"requests": {"cpu": "500"}}),
            manifest("HorizontalPodAutoscaler", "lost", "autoscaling/v2", spec={"maxReplicas": 2, "scaleTargetRef": target}),
            deployment("parked", replicas=0),
            service("parked"),
        )
        for words in [("Failing", "default/greedy"), ("At risk", "default/lost"), ("Notice", "default/parked")]:
            self.see(*words, within=".finding")
        colours = dict(self.script(BADGES))
        self.assertEqual(list(colours), ["Failing", "At risk", "Notice"])
        self.assertEqual(len(set(colours.values())), 3)
        run("delete hpa lost")

        self.click("Acknowledge", ".finding[id*=greedy] button")
        self.fill("dialog [name=reason]", "<b>a node is ordered</b>")
        self.click("Acknowledge", "dialog button")
        self.see("pontoon ack", "--for=2h", within="dialog")
        self.click("Close", "dialog button")
        self.see("Known", "<b>a node is ordered</b>", within=".finding")
        self.see("All faults are acknowledged", within=".verdict .idle")
        self.assertIn("No fault was found", run("why --exit-code"))

        self.click("Show again", ".finding[id*=greedy] button")
        self.click("Close", "dialog button")
        self.see("1 failing", within=".verdict .ill")

    def test_an_update_does_not_turn_a_link_into_another(self):
        self.complete()
        self.assertEqual(self.script(REPLACE_LINK), "/history/7")
        self.load("/")

    def test_the_change_behind_a_fault_leads_to_its_undo(self):
        apply(deployment("shop", '[ -z "$BAD" ] && exec sleep 1000'))
        run("rollout status deployment/shop --timeout=90s")
        run("set env deployment/shop BAD=1")
        self.see("pontoon undo", within=".finding[id*=shop]")
        self.see("changed Deployment shop", within=".evidence li a")
        self.follow(None, ".finding[id*=shop] a.button")
        self.act("Undo", "pontoon undo")
        self.assertEqual(run("get deployment shop -o jsonpath={.spec.template.spec.containers[0].env}"), "")


main()
