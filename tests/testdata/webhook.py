"""An admission webhook. It gives pods a variable, and refuses `exec` of the command `rm`.

A ConfigMap with the name slow, huge or broken gets such an answer.
usage: webhook.py FILE_WITH_CERTIFICATE_AND_KEY
"""
import base64
import http.server
import json
import socketserver
import ssl
import sys


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    calls = 0

    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        name = request.get("name")
        self.calls += 1
        response = review["response"] = {"uid": request["uid"], "allowed": True}
        response["warnings"] = [f"dry run: {request['dryRun']}, kept: {self.calls > 1}"]
        if request["kind"]["kind"] == "PodExecOptions":
            response["allowed"] = request["object"]["command"][0] != "rm"
            response["status"] = {"message": "nothing is removed here"}
        elif request["kind"]["kind"] == "Pod":
            variable = {"name": "MADE_BY", "value": request["userInfo"]["username"]}
            patch = [{"op": "add", "path": "/spec/containers/0/env", "value": [variable]}]
            response["patchType"] = "JSONPatch"
            response["patch"] = base64.b64encode(json.dumps(patch).encode()).decode()
        elif name == "slow":
            return
        body = b" " * (5 << 20) if name == "huge" else json.dumps(review).encode()
        self.send_response(503 if name == "broken" else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(sys.argv[1])
server = socketserver.ThreadingTCPServer(("", 8443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
