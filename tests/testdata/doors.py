"""Gives each door of a cluster the largest input of each shape that it allows, and a tenth of it.

The processor time of the process behind the door must grow no faster than the input, and its memory
must stay under a cap. Each answer must be the expected one, so that no row passes by being refused
early. The argument is the cluster's directory. PONTOON_DOORS is `all`, or a word of the rows to run.
"""
import http.client, json, os, socket, ssl, struct, sys, time
from urllib.parse import urlsplit

import grpc
from kubernetes import client, config

# Ten times the input may cost this many times as much. A square would cost a hundred times.
GROWTH = 25
# Seconds by which the background work of a process can distort a measurement.
NOISE = 0.05
MEMORY_MB = 768
BODY, HEAD = (3 << 20) - 4096, 60_000

config.load_kube_config()
settings = client.Configuration.get_default_copy()
API = urlsplit(settings.host)
trust = ssl.create_default_context(cafile=settings.ssl_ca_cert)
trust.load_cert_chain(settings.cert_file, settings.key_file)
keys = [open(path, "rb").read() for path in (settings.ssl_ca_cert, settings.key_file, settings.cert_file)]
channel = grpc.secure_channel(API.netloc, grpc.ssl_channel_credentials(*keys), [("grpc.max_receive_message_length", -1)])
CORE, CUSTOM = "/api/v1/namespaces/default", "/apis/example.test/v1/namespaces/default/things"
JSON, YAML, PROTOBUF = "application/json", "application/yaml", "application/vnd.kubernetes.protobuf"
STRATEGIC, APPLY = "application/strategic-merge-patch+json", "application/apply-patch+yaml"


def text(value):
    return value if isinstance(value, (str, bytes)) else json.dumps(value, separators=(",", ":"))


def ask(link, method, path, body=None, headers=()):
    link.request(method, path, body and text(body), dict(headers))
    answer = link.getresponse()
    ask.last = answer.read()[:300]
    link.close()
    return answer.status


def rest(method, path, body=None, media=JSON, headers=()):
    link = http.client.HTTPSConnection(API.netloc, context=trust, timeout=600)
    return ask(link, method, path, body, {"Content-Type": media, **dict(headers)})


def plain(port, path, headers=()):
    link = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    return ask(link, "GET", path, None, {"Host": "doors.test", **dict(headers)})


def call(method, message):
    try:
        channel.unary_unary("/pontoon.v1." + method)(message)
        return "OK"
    except grpc.RpcError as error:
        ask.last = error.details()[:300]
        return error.code().name


def field(number, content):
    """A field of protobuf with a length."""
    content = content.encode() if isinstance(content, str) else content
    head = b""
    for value in number << 3 | 2, len(content):
        while value > 127:
            head, value = head + bytes([value & 127 | 128]), value >> 7
        head += bytes([value])
    return head + content


def names(count):
    return [f"n{number:06}" for number in range(count)]


def named(count, **more):
    return [{"name": name, **more} for name in names(count)]


def twice(count):
    return "{" + ",".join(f'"{name}":0,"{name}":0' for name in names(count)) + "}"


def post(plural, body, media=JSON):
    return rest("POST", f"{CORE}/{plural}?dryRun=All", body, media)


def config_map(metadata=(), **more):
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "new", **dict(metadata)}, **more}


def pod(container=(), **spec):
    main = {"name": "main", "image": "example.test/a", **dict(container)}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "new"}, "spec": {"containers": [main], **spec}}


def stored(kind, count):
    """The path of an object with a list of this length. Rows make it before they are measured."""
    collection = CUSTOM if kind == "Thing" else f"{CORE}/podtemplates"
    if (kind, count) not in stored.made:
        thing = {"apiVersion": "example.test/v1", "kind": "Thing", "list": [0] * count}
        made = thing if kind == "Thing" else template(count, "old")
        assert rest("POST", collection, {**made, "metadata": {"name": f"n{count}"}}) == 201, ask.last
        stored.made.add((kind, count))
    return f"{collection}/n{count}?dryRun=All&fieldManager=doors"


def template(count, value):
    spec = pod({"env": named(count, value=value)[::-1 if value == "old" else 1]})["spec"]
    return {"apiVersion": "v1", "kind": "PodTemplate", "metadata": {"name": f"n{count}"}, "template": {"spec": spec}}


def protobuf_map(count):
    entries = b"".join(field(2, field(1, name) + field(2, "v")) for name in names(count))
    return b"k8s\0" + field(1, field(1, "v1") + field(2, "ConfigMap")) + field(2, field(1, field(1, "new")) + entries)


def hello(port, count):
    """A TLS handshake without a certificate, whose hello names so many protocols."""
    context = ssl.create_default_context(cafile=settings.ssl_ca_cert)
    context.set_alpn_protocols(names(count))
    try:
        context.wrap_socket(socket.create_connection((API.hostname, port), 60), server_hostname=API.hostname)
    except ssl.SSLError as error:
        return "alert" if "ALERT" in str(error).upper() else str(error)


def lookup(questions=b"", records=b"", counts=(0, 0)):
    """The response code for the API's name, over TCP, with more questions and additional records."""
    name = b"".join(bytes([len(label)]) + label for label in b"kubernetes.default.svc.cluster.local.".split(b"."))
    query = struct.pack(">6H", 1, 0, 1 + counts[0], 0, 0, counts[1]) + name + b"\0\1\0\1" + questions + records
    with socket.create_connection(("10.96.0.10", 53), 60) as link:
        link.sendall(struct.pack(">H", len(query)) + query)
        return link.makefile("rb").read(6)[5] & 15


def options(count):
    data = b"\xfd\xe9\0\0" * count
    return b"\0" + struct.pack(">HHIH", 41, 1232, 0, len(data)) + data


stored.made = set()
MAPS = field(1, field(2, "v1") + field(3, "configmaps") + field(4, "default"))
DRY = field(3, b"\x08\x01")
OWNER = {"apiVersion": "v1", "kind": "A", "uid": "u", "controller": True}
# A row: door, shape, the largest count, what sends so many, and the answer. A star marks the rows of the suite `security`.
TABLE = [
    ("rest", "* repeated fields", BODY // 24, lambda n: post("configmaps", twice(n)), 422),
    ("rest", "repeated fields under a long key", BODY // 48, lambda n: post("configmaps", f'{{"{"k" * 24 * n}":{twice(n)}}}'), 422),
    ("rest", "unknown fields", BODY // 12, lambda n: post("configmaps", config_map(**dict.fromkeys(names(n), 0))), 201),
    ("rest", "small maps", 199_000, lambda n: post("configmaps", config_map(x=[{"a": 0}] * n)), 201),
    ("rest", "numbers", BODY // 2, lambda n: post("configmaps", config_map(x=[0] * n)), 201),
    ("rest", "YAML with repeated keys", 60_000, lambda n: post("configmaps", "".join(f"{it}: 0\n{it}: 0\n" for it in names(n)), YAML), 422),
    ("rest", "YAML with aliases", 900_000, lambda n: post("configmaps", f"a: &a {'x' * n}\nb: [*a, *a, *a]", YAML), 422),
    ("rest", "protobuf with a large map", 50_000, lambda n: post("configmaps", protobuf_map(n), PROTOBUF), 201),
    ("rest", "bad labels", 100_000, lambda n: post("configmaps", config_map({"labels": {"-" + it: "" for it in names(n)}})), 422),
    ("rest", "controlling owners", 40_000, lambda n: post("configmaps", config_map({"ownerReferences": named(n, **OWNER)})), 422),
    ("rest", "empty containers", 25_000, lambda n: post("pods", pod(containers=[{}] * n)), 422),
    ("rest", "equal ports", 30_000, lambda n: post("pods", pod({"ports": [{"containerPort": 80}] * n})), 201),
    ("rest", "mounts of volumes", 12_000, lambda n: post("pods", pod({"volumeMounts": [{"name": it, "mountPath": it} for it in names(n)]}, volumes=named(n))), 201),
    ("rest", "scheduling gates", 50_000, lambda n: post("pods", pod(schedulingGates=named(n))), 201),
    ("rest", "taints", 30_000, lambda n: rest("POST", "/api/v1/nodes?dryRun=All", {"metadata": {"name": "new"}, "spec": {"taints": [{"key": it, "effect": "NoSchedule"} for it in names(n)]}}), 201),
    ("rest", "strategic patch of a list", 15_000, lambda n: rest("PATCH", stored("PodTemplate", n), template(n, "new"), STRATEGIC), 200),
    ("rest", "server-side apply of a list", 15_000, lambda n: rest("PATCH", stored("PodTemplate", n) + "&force=true", template(n, "new"), APPLY), 200),
    ("rest", "merge patch", 100_000, lambda n: rest("PATCH", stored("Thing", n), dict.fromkeys(names(n), 0), "application/merge-patch+json"), 200),
    ("rest", "JSON patch that shifts a list", 5_000, lambda n: rest("PATCH", stored("Thing", n), [{"op": "remove", "path": "/list/0"}] * n, "application/json-patch+json"), 200),
    ("rest", "JSON patch that copies", 10_000, lambda n: rest("PATCH", stored("Thing", n), [{"op": "copy", "from": "/kind", "path": "/" + it} for it in names(n)], "application/json-patch+json"), 200),
    ("rest", "* label selector", HEAD // 8, lambda n: rest("GET", f"{CORE}/configmaps?labelSelector=a+in+({','.join(names(n))})"), 200),
    ("rest", "query", HEAD // 10, lambda n: rest("GET", f"{CORE}/configmaps?{'=0&'.join(names(n))}"), 200),
    ("rest", "accepted types", HEAD // 10, lambda n: rest("GET", f"{CORE}/configmaps", headers={"Accept": "a/b;q=0.5," * n + JSON}), 200),
    ("rest", "TLS hello", 7_000, lambda n: hello(API.port, n), "alert"),
    ("grpc", "repeated fields", BODY // 24, lambda n: call("Objects/Create", MAPS + field(2, twice(n)) + DRY), "INVALID_ARGUMENT"),
    ("grpc", "objects of an apply", 10_000, lambda n: call("Objects/Apply", b"".join(field(1, text(config_map({"name": it}))) for it in names(n)) + field(2, "default") + DRY), "OK"),
    ("grpc", "apply of a list", 15_000, lambda n: stored("PodTemplate", n) and call("Objects/Apply", field(1, text(template(n, "new"))) + field(2, "default") + DRY), "OK"),
    ("grpc", "* one field again and again", 16_000, lambda n: call("Objects/List", MAPS * n), "OK"),
    ("grpc", "namespaces of a history", 15_000, lambda n: call("History/List", b"".join(field(9, it) for it in names(n))), "OK"),
    ("grpc", "signals", 15_000, lambda n: call("Diagnostics/GetSignals", field(1, "default") * n), "OK"),
    ("grpc", "join", 15_000, lambda n: call("Join/Agent", field(1, "") * n), "INVALID_ARGUMENT"),
    ("peer", "* TLS hello", 7_000, lambda n: hello(API.port + 1, n), "alert"),
    ("gateway", "* segments of a path", HEAD // 2, lambda n: plain(80, "/a" * n), 503),
    ("gateway", "escapes in a path", HEAD // 3, lambda n: plain(80, "/" + "%61" * n), 503),
    ("gateway", "query", HEAD // 10, lambda n: plain(80, "/?" + "=0&".join(names(n))), 503),
    ("gateway", "names in Connection", HEAD // 8, lambda n: plain(80, "/", {"Connection": ",".join(names(n))}), 503),
    ("gateway", "cookies", HEAD // 11, lambda n: plain(80, "/", {"Cookie": "=0; ".join(names(n))}), 503),
    ("dns", "* options", HEAD // 4, lambda n: lookup(records=options(n), counts=(0, 1)), 0),
    ("dns", "questions", HEAD // 6, lambda n: lookup(b"\xc0\x0c\0\1\0\1" * n, counts=(n, 0)), 1),
    ("dns", "records", HEAD // 16, lambda n: lookup(records=b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4\xc0\0\2\1" * n, counts=(0, n)), 0),
    ("node", "* query", HEAD // 8, lambda n: plain(9100, "/livez?" + "&".join(names(n))), 200),
    ("node", "header", HEAD, lambda n: plain(9100, "/livez", {"A": "a" * n}), 200),
]
PROCESSES = {"rest": "server", "grpc": "server", "peer": "server", "gateway": "__gateway", "dns": "__dns", "node": "agent"}


def process(door):
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            words = open(f"/proc/{pid}/cmdline").read().split("\0")
        except OSError:
            continue
        if words[1:2] == [PROCESSES[door]] and any(sys.argv[1] in word for word in words):
            return int(pid)
    raise AssertionError(f"no process serves the door {door}")


def measure(pid, send, count, expected):
    """Seconds of the processor for one input, and the peak of memory in MB."""
    clock = ~pid << 3 | 2  # What clock_getcpuclockid(3) gives.
    with open(f"/proc/{pid}/clear_refs", "w") as peak:
        peak.write("5")
    before = time.clock_gettime(clock)
    answer = send(count)
    took = time.clock_gettime(clock) - before
    assert answer == expected, f"{count} gave {answer}, not {expected}: {ask.last}"
    status = dict(line.split(":", 1) for line in open(f"/proc/{pid}/status"))
    return took, int(status["VmHWM"].split()[0]) >> 10


def judge(door, largest, send, expected):
    pid, made = process(door), len(stored.made)
    # Noise only adds time, so a row has three attempts.
    for _ in range(3):
        (tenth, _), (whole, peak) = (measure(pid, send, count, expected) for count in (largest // 10, largest))
        is_prepared, made = made == len(stored.made), len(stored.made)
        if is_prepared and whole <= GROWTH * tenth + NOISE:
            break
    figures = f"{tenth * 1e3:.1f} ms, {whole * 1e3:.1f} ms, {peak} MB"
    assert whole <= GROWTH * tenth + NOISE and peak <= MEMORY_MB, figures
    return figures


def prepare():
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    rest("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {"metadata": {"name": "things.example.test"}, "spec": {
        "group": "example.test", "scope": "Namespaced", "names": {"plural": "things", "kind": "Thing"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}]}})
    rest("POST", f"{CORE}/services", {"metadata": {"name": "doors"}, "spec": {"ports": [{"port": 80}]}})
    path = {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "doors", "port": {"number": 80}}}}
    rest("POST", "/apis/networking.k8s.io/v1/namespaces/default/ingresses",
         {"metadata": {"name": "doors"}, "spec": {"rules": [{"host": "doors.test", "http": {"paths": [path]}}]}})
    end, found = time.time() + 120, None
    while found != (200, 503, 0):
        assert time.time() < end, found
        time.sleep(0.1)
        try:
            found = rest("GET", CUSTOM), plain(80, "/"), lookup()
        except OSError as error:
            found = error


prepare()
chosen, failures, rows = os.environ.get("PONTOON_DOORS", "*"), [], 0
for door, shape, largest, send, expected in TABLE:
    if chosen == "all" or chosen in f"{door} {shape}":
        rows += 1
        try:
            print(f"{door}: {shape}: {judge(door, largest, send, expected)}", flush=True)
        except (AssertionError, OSError, http.client.HTTPException) as failure:
            failures.append(f"{door}: {shape}: {failure!r}")
sys.exit("\n".join(failures) or (0 if rows else f"no row has {chosen!r}"))
