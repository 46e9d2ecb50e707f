"""Runs an OpenID Connect provider on 127.0.0.1:9400, signs Alice in, and shows her tokens to a server with kubectl."""

import base64
import json
import subprocess
import sys
from urllib.parse import parse_qs, urlparse

import requests
from oidc_provider_mock import run_server_in_thread

ISSUER = "http://127.0.0.1:9400"
KUBECTL = sys.argv[1:]


def sign_in(client):
    """The ID token of the authorization code flow."""
    back = {"redirect_uri": f"{ISSUER}/back"}
    asked = {"client_id": client, "response_type": "code", "scope": "openid email", **back}
    answer = requests.post(f"{ISSUER}/oauth2/authorize", {"sub": "alice"}, params=asked, allow_redirects=False)
    code = parse_qs(urlparse(answer.headers["location"]).query)["code"][0]
    grant = {"grant_type": "authorization_code", "code": code, **back}
    return requests.post(f"{ISSUER}/oauth2/token", grant, auth=(client, "any")).json()["id_token"]


def kubectl(token, words):
    done = subprocess.run([*KUBECTL, "--token", token, *words.split()], capture_output=True, text=True)
    return done.stdout + done.stderr


with run_server_in_thread(port=9400):
    alice = {"email": "alice@example.com", "groups": ["dev", "system:masters"]}
    requests.put(f"{ISSUER}/users/alice", json=alice).raise_for_status()
    good, foreign = sign_in("pontoon"), sign_in("another")
    user = json.loads(kubectl(good, "auth whoami -o json"))["status"]["userInfo"]
    assert user == {"username": "alice@example.com", "groups": ["dev", "system:authenticated"]}, user

# The provider is down from here on.
assert kubectl(good, "get services -o name") == "service/kubernetes\n"
assert "Forbidden" in kubectl(good, "get secrets")
header, claims, _ = good.split(".")
unsigned = base64.urlsafe_b64encode(b'{"alg":"none"}').decode().rstrip("=")
for bad in [foreign, f"{header}.{claims}.{foreign.split('.')[2]}", f"{unsigned}.{claims}."]:
    said = kubectl(bad, "get --raw /api")
    assert "Unauthorized" in said, said
print("done")
