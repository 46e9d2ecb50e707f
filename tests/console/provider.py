"""An OpenID Connect provider that signs Alice in at once. Unlike oidc-provider-mock, it demands PKCE and no client secret."""

import base64
import hashlib
import json
import secrets
import time
from http.server import BaseHTTPRequestHandler
from urllib.parse import parse_qsl, urlencode, urlparse

from joserfc import jwk, jwt

PORT = 9400
ISSUER = f"http://127.0.0.1:{PORT}"
KEY = jwk.RSAKey.generate_key(2048, {"kid": "one", "use": "sig", "alg": "RS256"})


class Provider(BaseHTTPRequestHandler):
    groups = []
    # Each works once.
    codes, refresh_tokens = {}, {}

    def do_GET(self):
        url = urlparse(self.path)
        if url.path == "/authorize":
            asked, code = dict(parse_qsl(url.query)), secrets.token_hex()
            assert asked["code_challenge_method"] == "S256" and "openid" in asked["scope"].split()
            self.codes[code] = (asked["code_challenge"], asked["redirect_uri"])
            self.send_response(302)
            self.send_header("location", f"{asked['redirect_uri']}?{urlencode({'code': code, 'state': asked['state']})}")
            self.end_headers()
        elif url.path == "/keys":
            self.answer(200, keys=[KEY.as_dict(private=False)])
        else:
            self.answer(
                200,
                issuer=ISSUER,
                authorization_endpoint=f"{ISSUER}/authorize",
                token_endpoint=f"{ISSUER}/token",
                jwks_uri=f"{ISSUER}/keys",
            )

    def do_POST(self):
        form = dict(parse_qsl(self.rfile.read(int(self.headers["content-length"])).decode()))
        if form["grant_type"] == "refresh_token":
            is_granted = self.refresh_tokens.pop(form["refresh_token"], False)
        else:
            challenge = base64.urlsafe_b64encode(hashlib.sha256(form["code_verifier"].encode()).digest()).decode().rstrip("=")
            is_granted = self.codes.pop(form["code"], None) == (challenge, form["redirect_uri"])
        if not is_granted:
            return self.answer(400, error="invalid_grant")
        claims = {"iss": ISSUER, "aud": form["client_id"], "sub": "alice", "groups": self.groups, "exp": int(time.time()) + 3600}
        self.refresh_tokens[refresh := secrets.token_hex()] = True
        self.answer(200, id_token=jwt.encode({"alg": "RS256", "kid": "one"}, claims, KEY), refresh_token=refresh)

    def answer(self, status, **body):
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())
