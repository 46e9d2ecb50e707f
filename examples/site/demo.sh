#!/usr/bin/env bash
# Serves a site from three nodes. Three clients must see no error while pods roll, the certificate
# changes and the serving node dies. Needs root, the program pontoon ($PONTOON), and Debian's curl,
# openssl, nghttp2-client and python3-websocket (or a $PYTHON that has websocket-client).
set -euo pipefail

here="$(cd "$(dirname "$0")" && pwd)"
pontoon="$(realpath "${PONTOON:-pontoon}")"
source "$here/../steps.sh"
source "$here/../machines.sh"
start_machines 3 "$@"

address=192.168.77.200
fetch() { curl -qfsS -m 60 --noproxy '*' --cacert "$data/ca.crt" --connect-to "::$address:" "$@"; }
shows() { grep -q "$1" <<<"$("${@:2}" 2>&1)"; }

# issue FILE NAME OPTIONS...
issue() {
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$2" \
    -keyout "$data/$1.key" -out "$data/$1.crt" "${@:3}" 2>>"$data/openssl.log"
}

set_certificate() {
  issue tls "$1" -CA "$data/ca.crt" -CAkey "$data/ca.key" \
    -addext 'subjectAltName=DNS:*.site.test' -addext basicConstraints=CA:FALSE
  "$pontoon" create secret tls site --cert "$data/tls.crt" --key "$data/tls.key" --dry-run -o yaml |
    run apply -f -
}

with_curl() { fetch --fail-early --http1.1 --rate 20/s 'https://www.site.test/[1-20]'; }
with_websocket() { "${PYTHON:-python3}" "$here/chat.py" $address "$data/ca.crt"; }
with_h2load() {
  h2load -n 60 -c 2 -m 4 --rps 30 -N 60 --connect-to $address:443 https://www.site.test/ | tee "$data/h2load"
  grep -q '60 succeeded' "$data/h2load"
}

# Runs a command while all three clients are at work. None of them repeats a request.
under_load() {
  local client
  local -A pids
  touch "$data/load"
  for client in curl h2load websocket; do
    (while :; do "with_$client"; [ -e "$data/load" ] || break; done) >"$data/$client.log" 2>&1 &
    pids[$client]=$!
  done
  "$@"
  rm "$data/load"
  for client in "${!pids[@]}"; do
    wait "${pids[$client]}" || fail "$client saw an error"
  done
  echo "curl, h2load and the WebSocket client saw no error."
}

say "Two hosts with HTTPS, at an address from a pool"
run cluster enable-gateway-api
issue ca authority -addext keyUsage=keyCertSign
set_certificate first
run create configmap site --from-file "$here/web.py"
run apply -f "$here/pods.yaml" --wait
run apply -f "$here/site.yaml"
await "the site answers" fetch --fail-early -m 3 -L -o /dev/null 'http://www.site.test/[1-20]'
run why gateway/site

say "The canary gets a tenth of the requests"
fetch 'https://www.site.test/[1-50]' | sort | uniq -c | tee "$data/answer"
grep -q ' [1-9] canary$' "$data/answer" || fail "the canary did not get its share"

say "The policy admits the gateway, and no pod"
await "the policy holds" shows 'Connection timed out\|Timeout was reached' \
  "$pontoon" exec deploy/canary -- sh -c 'curl -sS -m 1 "http://$STABLE_SERVICE_HOST/"'

say "The certificate changes, and the pods roll"
change() {
  run set env deployment/stable VERSION=v2
  set_certificate second
  run rollout status deployment/stable --timeout 180s
  await "the new certificate is served" shows 'CN=second' fetch -v https://www.site.test/
  await "the new version answers" shows '^v2$' fetch https://chat.site.test/
}
under_load change

say "The node with the address dies"
holds() { shows " $address/" on "$1" ip address; }
dead="$(for number in 1 2 3; do ! holds $number || { echo $number; break; }; done)"
# Its own connections would die with it. These clients begin before another node has the address.
switch_off "$dead"
under_load echo "node-$dead is off, and its pods are still listed as ready."

say "Done: the server, the nodes and their pods go"
