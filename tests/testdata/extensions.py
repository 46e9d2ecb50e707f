"""A conversion webhook and an extension API server on the loopback interface, and their user."""
import base64
import http.client
import http.server
import json
import ssl
import subprocess
import tempfile
import threading
import time

from kubernetes import client, config

config.load_kube_config()
settings = client.Configuration.get_default_copy()
trust = ssl.create_default_context(cafile=settings.ssl_ca_cert)
trust.load_cert_chain(settings.cert_file, settings.key_file)
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
SERVICES = "/apis/apiregistration.k8s.io/v1/apiservices"


def send(method, path, body=None, headers=()):
    link = http.client.HTTPSConnection(settings.host.split("//")[1], context=trust, timeout=60)
    media = "application/json"
    if method == "PATCH":
        media = "application/" + ("apply-patch+yaml" if "kind" in body else "merge-patch+json")
    link.request(method, path, None if body is None else json.dumps(body),
                 {"Content-Type": media, **dict(headers)})
    return link.getresponse()


def ask(method, path, body=None, code=None, headers=()):
    answer = send(method, path, body, headers)
    text = answer.read()
    assert answer.status == code if code else answer.status < 300, (path, answer.status, text)
    return json.loads(text)


def wait(holds):
    end = time.time() + 60
    while not holds():
        assert time.time() < end
        time.sleep(0.05)


def reasons(path):
    return [one["reason"] for one in ask("GET", path)["status"].get("conditions") or []]


class Extension(http.server.BaseHTTPRequestHandler):
    broken = False

    def log_message(self, *_):
        pass

    def reply(self, value):
        body = b"<html>" if Extension.broken else json.dumps(value).encode()
        self.send_response(200)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        for one in request["objects"]:
            one["apiVersion"] = request["desiredAPIVersion"]
            field = FIELDS[one["apiVersion"][-2:]]
            if "spec" in one:
                one["spec"] = {field: value for value in one["spec"].values()}
        self.reply({**review, "response": {"uid": request["uid"], "result": {"status": "Success"},
                                           "convertedObjects": request["objects"]}})

    def do_GET(self):
        self.reply({"resources": [{"name": "fish", "kind": "Fish", "verbs": ["list"]}],
                    "users": self.headers.get_all("X-Remote-User"), "path": self.path,
                    "peer": (self.connection.getpeercert() or {}).get("subject")})


tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
with tempfile.TemporaryDirectory() as folder:
    subprocess.run("openssl req -x509 -newkey ed25519 -nodes -keyout key -out crt -subj /CN=test "
                   "-addext subjectAltName=IP:127.0.0.1,DNS:sea.default.svc".split(),
                   cwd=folder, check=True, capture_output=True)
    tls.load_cert_chain(f"{folder}/crt", f"{folder}/key")
    bundle = base64.b64encode(open(f"{folder}/crt", "rb").read()).decode()
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Extension)
server.socket = tls.wrap_socket(server.socket, server_side=True)
threading.Thread(target=server.serve_forever, daemon=True).start()

# Two versions, which name their one field differently. The kind is called like a built-in one.
FIELDS = {"v1": "colour", "v2": "color"}
V1, V2 = (f"/apis/example.com/{name}/namespaces/paint/services" for name in FIELDS)


def versions(storage):
    def schema(name, inner):
        return {"type": "object", "properties": {name: inner}}
    return [{"name": name, "served": True, "storage": name == storage, "deprecated": name == "v1",
             "selectableFields": [{"jsonPath": f".spec.{field}"}],
             "schema": {"openAPIV3Schema": schema("spec", schema(field, {"type": "string"}))}}
            for name, field in FIELDS.items()]


def define(plural):
    webhook = {"conversionReviewVersions": ["v1"],
               "clientConfig": {"url": f"https://127.0.0.1:{server.server_port}", "caBundle": bundle}}
    ask("POST", DEFINITIONS, {"metadata": {"name": f"{plural}.example.com"}, "spec": {
        "group": "example.com", "scope": "Namespaced", "versions": versions("v1"),
        "names": {"plural": plural, "kind": "Service"},
        "conversion": {"strategy": "Webhook", "webhook": webhook}}})
    return f"{DEFINITIONS}/{plural}.example.com"


def painted(version, name, value):
    return {"apiVersion": f"example.com/{version}", "kind": "Service", "metadata": {"name": name},
            "spec": {FIELDS[version]: value}}


def events(watch):
    return [(one["type"], one["object"]["metadata"]["name"]) for one in map(json.loads, watch)]


definition = define("services")
wait(lambda: "InitialNamesAccepted" in reasons(definition))
rival = define("rivals")
wait(lambda: "NotAccepted" in reasons(rival))
wait(lambda: send("GET", f"{SERVICES}/v2.example.com").status == 200)
ask("POST", "/api/v1/namespaces", {"metadata": {"name": "paint"}})
red = send("GET", f"{V2}?watch=1&fieldSelector=spec.color=red")
assert ask("POST", V2, painted("v2", "a", "red"))["spec"] == {"color": "red"}
ask("PATCH", f"{V1}/b?fieldManager=ann", painted("v1", "b", "blue"))
ask("PATCH", f"{V2}/b?fieldManager=bob", painted("v2", "b", "pink"), code=409)
assert ask("GET", f"{V1}/a")["spec"] == {"colour": "red"}
assert "use example.com/v2 Service" in send("GET", V1).headers["Warning"]
assert ask("GET", f"{V2}?fieldSelector=spec.color=blue")["items"] == [ask("GET", f"{V2}/b")]
assert ask("PATCH", f"{V2}/a", {"spec": {"color": "green"}})["metadata"]["generation"] == 2

# A new storage version ends watches. A write without a change moves an object there.
ask("PATCH", definition, {"spec": {"versions": versions("v2")}})
assert events(red) == [("ADDED", "a"), ("DELETED", "a")]
ask("PATCH", f"{V2}/a", {})
assert [one["spec"]["colour"] for one in ask("GET", V1)["items"]] == ["green", "blue"]
Extension.broken = True
assert ask("GET", f"{V2}/a")["metadata"]["generation"] == 2
assert "conversion webhook for services.example.com" in ask("GET", f"{V2}/b", code=500)["message"]

# Deletions need no webhook. The names of a definition that goes are free for another.
ask("DELETE", "/api/v1/namespaces/paint")
wait(lambda: send("GET", "/api/v1/namespaces/paint").status == 404)
ask("DELETE", definition)
wait(lambda: "InitialNamesAccepted" in reasons(rival))
ask("DELETE", rival)
wait(lambda: send("GET", f"{SERVICES}/v2.example.com").status == 404)
Extension.broken = False

# An extension that starts before its APIService exists learns how to recognize the servers.
TOLD = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"
ask("POST", "/apis/rbac.authorization.k8s.io/v1/namespaces/kube-system/rolebindings", {
    "metadata": {"name": "sea"},
    "roleRef": {"kind": "Role", "name": "extension-apiserver-authentication-reader"},
    "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": "sea"}]})
wait(lambda: send("GET", TOLD).status == 200)

# The APIService alone is enough too.
ask("DELETE", "/apis/rbac.authorization.k8s.io/v1/namespaces/kube-system/rolebindings/sea")
ask("DELETE", TOLD)
SEA, FISH = f"{SERVICES}/v1.sea.example.com", "/apis/sea.example.com/v1/fish?limit=1"
ask("POST", SERVICES, {"metadata": {"name": "v1.sea.example.com"}, "spec": {
    "group": "sea.example.com", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
    "service": {"namespace": "default", "name": "sea", "port": server.server_port},
    "insecureSkipTLSVerify": True}})
wait(lambda: reasons(SEA) == ["ServiceNotFound"])
ask("GET", FISH, code=503)
told = ask("GET", TOLD)
tls.load_verify_locations(cadata=told["data"]["requestheader-client-ca-file"])
tls.verify_mode = ssl.CERT_REQUIRED
ask("POST", "/api/v1/namespaces/default/services",
    {"metadata": {"name": "sea"}, "spec": {"type": "ExternalName", "externalName": "localhost"}})

# Whoever has an answer finds the extension available and in discovery.
ask("GET", FISH)
assert reasons(SEA) == ["Passed"]
aggregated = {"Accept": "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"}
group = ask("GET", "/apis", headers=aggregated)["items"][-1]
assert group["versions"][0]["resources"][0]["responseKind"]["kind"] == "Fish", group
ask("PATCH", SEA, {"spec": {"insecureSkipTLSVerify": None, "caBundle": bundle}})
wait(lambda: reasons(SEA) == ["Passed"])
seen = ask("GET", FISH, headers={"X-Remote-User": "somebody-else"})
assert (seen["users"], seen["path"]) == (["pontoon-admin"], FISH), seen
assert seen["peer"] == [[["commonName", "front-proxy-client"]]], seen
ask("GET", FISH, code=403, headers={"Impersonate-User": "stranger"})
print("done")
