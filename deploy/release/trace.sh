#!/usr/bin/env bash
# trace.sh PROGRAM DIRECTORY: gives a server the usual requests on loopback, and leaves callgrind's
# record of its calls in DIRECTORY/trace.
set -euo pipefail
program=${1:?usage: trace.sh PROGRAM DIRECTORY}
cd "${2:?usage: trace.sh PROGRAM DIRECTORY}"
export KUBECONFIG=$PWD/data/admin.kubeconfig
# Functions of requests must be called more often than those of the start.
REQUESTS=60

valgrind --quiet --tool=callgrind --callgrind-out-file=trace --fair-sched=yes --vgdb=no \
  --demangle=no --compress-strings=no --separate-recs=1 \
  "$program" server --data-dir data --listen 127.0.0.1:0 >log 2>&1 &
server=$!
trap 'kill -KILL $(jobs -p) 2>/dev/null || true; tail log >&2' EXIT

until [ -e "$KUBECONFIG" ] && "$program" get serviceaccount default >/dev/null 2>&1; do
  kill -0 $server
  [ $SECONDS -lt 300 ] || { echo "The server did not start in five minutes" >&2; exit 1; }
  sleep 1
done

field() { sed -n "s/^ *$1: *//p" "$KUBECONFIG" | tr -d '"'; }
for part in certificate-authority client-certificate client-key; do
  field $part-data | base64 --decode >$part
done
api=$(field server)/api/v1/namespaces/default
request() { curl --silent --show-error --fail --max-time 300 --cacert certificate-authority "$@" >/dev/null; }
as_administrator() { request --cert client-certificate --key client-key "$@"; }

pod='{"containers": [{"name": "web", "image": "web:1", "env": [{"name": "A", "value": "b"}],
  "ports": [{"containerPort": 80}], "readinessProbe": {"httpGet": {"port": 80}},
  "resources": {"requests": {"cpu": "100m", "memory": "64Mi"}}}]}'
map="{\"apiVersion\": \"v1\", \"kind\": \"ConfigMap\", \"metadata\": {\"generateName\": \"map-\"},
  \"data\": {\"text\": \"$(seq -s ' ' 100)\"}}"

"$program" apply -f - >/dev/null <<END
{"apiVersion": "v1", "kind": "List", "items": [
  {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"}, "spec": $pod},
  {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
    "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}},
  {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
    "spec": {"replicas": 10, "selector": {"matchLabels": {"app": "web"}},
      "template": {"metadata": {"labels": {"app": "web"}}, "spec": $pod}}},
  {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": "edit"},
    "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"},
    "subjects": [{"kind": "ServiceAccount", "name": "default", "namespace": "default"}]}]}
END
curl --silent --show-error --fail --cacert certificate-authority --cert client-certificate --key client-key \
  --json '{"spec": {}}' "$api/serviceaccounts/default/token" >token
token=$(sed 's/.*"token":"\([^"]*\)".*/\1/' token)

# The CLI speaks gRPC, and curl repeats a request for each number in brackets.
for _ in $(seq $REQUESTS); do echo "$map"; echo ---; done | "$program" create -f - >/dev/null
many="n=[1-$REQUESTS]"
for protocol in --http1.1 --http2; do
  as_administrator $protocol "$api/configmaps?watch=1&timeoutSeconds=5" &
  as_administrator $protocol --json "$map" "$api/configmaps?$many"
  request $protocol --oauth2-bearer "$token" --json "$map" "$api/configmaps?$many"
  as_administrator $protocol "$api/pods/web?$many" "$api/pods?$many"
  wait $!
done
as_administrator --json "{\"metadata\": {\"generateName\": \"pod-\", \"labels\": {\"a\": \"b\"}}, \"spec\": $pod}" "$api/pods?$many"
for number in $(seq 10); do
  as_administrator --request PATCH --header 'Content-Type: application/strategic-merge-patch+json' \
    --data "{\"status\": {\"message\": \"$number\"}}" "$api/pods/web/status"
done

kill -INT $server
wait $server
trap - EXIT
