"""The first page names the cause of a beginner's mistakes, without a click or a reload."""

from http.server import BaseHTTPRequestHandler

from browser import Story, main
from cluster import DATA, apply, claim, deployment, ingress, mounting, serve, service


class EmptyRegistry(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.path == "/v2/" else 404)
        self.end_headers()

    do_HEAD = do_GET


def mistakes():
    """The objects of each, and the words that one finding must have."""
    registry = serve(EmptyRegistry)
    (DATA / "registries" / registry).mkdir(parents=True)
    (DATA / "registries" / registry / "hosts.toml").write_text(f'server = "http://{registry}"')
    httpd = "exec busybox httpd -f -p "
    probe = {"httpGet": {"port": 8080, "path": "/nowhere"}, "periodSeconds": 1, "failureThreshold": 1}
    return [
        ([deployment("image", image=f"{registry}/ngnix:1")], ["default/image", "ngnix:1", "cannot be pulled", "not found"]),
        ([deployment("port", httpd + "8080"), service("port", target=3000)], ["default/port", "3000", "8080"]),
        ([deployment("shy", httpd + "127.0.0.1:8080"), service("shy")], ["default/shy", "only at 127.0.0.1"]),
        ([service("typo", app="prot")], ["default/typo", "app=prot"]),
        ([deployment("config", envFrom=[{"configMapRef": {"name": "settings"}}])], ["default/config", "settings", "not found"]),
        ([deployment("unready", httpd + "8080", readinessProbe=probe)], ["default/unready", "readiness probe", "404"]),
        ([deployment("dead", httpd + "8080", livenessProbe=probe)], ["default/dead", "Liveness probe failed"]),
        ([ingress("astray")], ["Ingress default/astray", "not exist"]),
        ([deployment("crash", "echo DATABASE_URL is not set; exit 1")], ["default/crash", "DATABASE_URL is not set"]),
        (
            [deployment("hungry", "exec dd if=/dev/zero of=/dev/null bs=200M count=1", resources={"limits": {"memory": "16Mi"}})],
            ["default/hungry", "more memory than its limit", "16Mi"],
        ),
        ([deployment("greedy", resources={"requests": {"cpu": "500"}})], ["default/greedy", "asks for 500 cpu"]),
        ([claim("disk", storageClassName="gp2"), deployment("stored", **mounting("disk"))], ["default/disk", "gp2"]),
    ]


class Mistakes(Story):
    def test_an_empty_cluster_shows_how_to_deploy_and_then_each_mistake(self):
        self.see("Nothing is wrong", "pontoon apply")
        made = mistakes()
        apply(*(it for objects, _ in made for it in objects))
        for _, words in made:
            with self.subTest(words):
                self.see(*words, within=".finding")


main()
