"""The stories of signin.rs. They run in the home directory of a test's cluster."""
import base64, copy, json, os, pty, select, shlex, signal, socket, ssl, subprocess, sys, threading
from pathlib import Path


def run(line, code=0, **more):
    done = subprocess.run(shlex.split(line), capture_output=True, text=True, timeout=60, **more)
    assert done.returncode == code, done
    return done


def config(user=None, **cluster):
    """Writes the administrator's kubeconfig with changes, and gives its flag."""
    changed = copy.deepcopy(ADMIN)
    changed["users"][0]["user"] = user or USER
    changed["clusters"][0]["cluster"].update({k.replace("_", "-"): v for k, v in cluster.items()})
    Path("config").write_text(json.dumps(changed, indent=1))
    return "--kubeconfig config"


def plugin(*answers):
    """A user whose plug-in gives these answers in turn."""
    version = "client.authentication.k8s.io/v1beta1"
    lines = [json.dumps({"apiVersion": version, "kind": "ExecCredential", "status": it}) for it in answers]
    Path("answers").write_text("\n".join(lines))
    return {"exec": {"apiVersion": version, "command": "sh", "args": ["-c", "head -1 answers; sed -i 1d answers"]}}


def web_proxy(scheme):
    """Carries one connection to the cluster's server, whatever it is asked for."""
    listener = socket.create_server(("127.0.0.1", 0))

    def serve():
        near = listener.accept()[0]
        if scheme == "https":
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain("proxy.crt", "proxy.key")
            near = tls.wrap_socket(near, server_side=True)
        for answer in [b"\5\0", b"\5\0\0\1" + bytes(6)] if scheme == "socks5" else [b"HTTP/1.1 200 OK\r\n\r\n"]:
            near.recv(4096)
            near.sendall(answer)
        far = socket.create_connection(("127.0.0.1", int(CLUSTER["server"].rsplit(":", 1)[1])))
        while data := (ready := select.select([near, far], [], [])[0][0]).recv(65536):
            (far if ready is near else near).sendall(data)

    threading.Thread(target=serve, daemon=True).start()
    return f"{scheme}://127.0.0.1:{listener.getsockname()[1]}"


def is_viewer(command):
    assert "serviceaccount/ci" in run(f"{command} get sa -o name").stdout
    assert "Forbidden" in run(f"{command} delete sa ci", 1).stderr


def kubeconfigs():
    run("pontoon create sa ci")
    run("kubectl create rolebinding ci --clusterrole view --serviceaccount default:ci")
    token, account = {"token": run("kubectl create token ci").stdout.strip()}, "system:serviceaccount:default:ci"
    is_viewer(f"pontoon --as {account}")
    assert "Forbidden" in run(f"pontoon cluster token list --as {account}", 1).stderr
    for user in [token, {**USER, "as": account}]:
        is_viewer(f"pontoon {config(user)}")
        words = f"pontoon {config(user)} proxy --listen 127.0.0.1:0 --data-dir proxy".split()
        with subprocess.Popen(words, stdout=subprocess.PIPE) as proxy:
            try:
                proxy.stdout.readline()
                is_viewer("kubectl --kubeconfig proxy/kubeconfig")
            finally:
                proxy.kill()
    run(f"pontoon {config(plugin({'token': 'revoked'}, token))} get sa ci")
    pem = lambda entry, name: base64.b64decode(entry[f"{name}-data"]).decode()
    pair = {"clientCertificateData": pem(USER, "client-certificate"), "clientKeyData": pem(USER, "client-key")}
    run(f"pontoon {config(plugin(pair))} get nodes")

    run(f"pontoon {config(certificate_authority_data=None, insecure_skip_tls_verify=True)} get nodes")
    run(f"pontoon {config(certificate_authority_data=None)} get nodes", 1)
    run("openssl req -x509 -newkey ed25519 -nodes -keyout proxy.key -out proxy.crt -subj /CN=proxy"
        " -addext subjectAltName=IP:127.0.0.1")
    Path("roots").write_text(pem(CLUSTER, "certificate-authority") + Path("proxy.crt").read_text())
    for scheme in ["http", "https", "socks5"]:
        flag = config(server="https://cluster.invalid:1", tls_server_name="127.0.0.1",
                      proxy_url=web_proxy(scheme), certificate_authority_data=None)
        run(f"pontoon {flag} get nodes", env={**os.environ, "SSL_CERT_FILE": "roots"})

    run("pontoon create secret docker-registry pull --docker-server r.example --docker-username u --docker-password p")
    stored = base64.b64decode(run("kubectl get secret pull -o jsonpath={.data.*}").stdout)
    assert json.loads(stored) == {"auths": {"r.example": {"username": "u", "password": "p", "auth": "dTpw"}}}
    assert run("pontoon __complete -- get secret/pu").stdout == "secret/pull\n"
    assert run("pontoon __complete -- get -n kube-sy").stdout == "kube-system\n"
    assert usual_context() == ("pontoon\n", "")


def usual_context():
    files = {".local/share/pontoon/dev/admin.kubeconfig": ADMIN, ".kube/config": {"current-context": "other"}}
    for path, content in files.items():
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        Path(path).write_text(json.dumps(content, indent=1))
    done = run("env -u KUBECONFIG pontoon config current-context")
    return done.stdout, done.stderr


def stopped():
    context, note = usual_context()
    assert context == "other\n" and "`pontoon dev` is stopped" in note, (context, note)
    assert run("pontoon __complete -- get deploym").stdout == "deployments\n"


def pods():
    assert run("pontoon run a --rm -i -- sh -c 'printf first; cat; exit 3'", 3, input=" last").stdout == "first last"
    assert run("pontoon run a --rm -i -- echo quick", input="").stdout == "quick\n"
    keys, terminal = pty.openpty()
    os.write(keys, b"4\n")
    assert "early" in run("pontoon run a --rm -it -- sh -c 'test -t 0 && echo early; read n; exit $n'", 4, stdin=terminal).stdout

    words = shlex.split("pontoon run b --rm --attach -- sh -c 'trap exit TERM; mktemp -d; sleep 600 & wait'")
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as waiting:
        try:
            there, data = waiting.stdout.readline().strip(), os.urandom(3 << 20)
            Path("tree/in it").mkdir(parents=True)
            Path("tree/in it/data").write_bytes(data)
            Path("tree/link").symlink_to("..")
            run(f"pontoon cp tree b:{there}")
            assert "link" in run(f"pontoon cp default/b:{there}/tree back").stderr
            assert Path("back/in it/data").read_bytes() == data and not Path("back/link").is_symlink()
            run(f"pontoon cp 'b:{there}/tree/in it/data' one")
            run(f"pontoon cp b:{there}/none one", 1)
            assert Path("one").read_bytes() == data
            run(f"pontoon exec b -- rm -r {there}")
        finally:
            waiting.send_signal(signal.SIGINT)
    assert waiting.returncode == 130
    run("pontoon wait --for=delete pod/b")


ADMIN = json.loads(run("kubectl config view --raw -o json").stdout)
USER, CLUSTER = ADMIN["users"][0]["user"], ADMIN["clusters"][0]["cluster"]
globals()[sys.argv[1]]()
