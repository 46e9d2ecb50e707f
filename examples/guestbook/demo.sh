#!/usr/bin/env bash
# Starts a cluster on this machine, runs the guestbook on it, changes it while it runs, and cleans up.
# Needs the program pontoon ($PONTOON) and Debian's redis-server, python3, curl and busybox-static.
set -euo pipefail

here="$(cd "$(dirname "$0")" && pwd)"
source "$here/../dev.sh"
run get nodes -o wide

say "The guestbook goes in: all its objects in one transaction"
run apply -f "$here"
run rollout status deployment/redis --timeout 60s
run rollout status deployment/web --timeout 60s
run get deployments,pods,services -o wide

# Asks from inside a pod, by the name of the service. So DNS, service address and endpoints must work.
ask() { "$pontoon" exec deploy/redis -- curl --silent --show-error --fail --max-time 5 "$@" http://web.default.svc.cluster.local/; }

say "Signed and read through its service's name"
ask --data "hello from the demo"
ask | tee "$data/answer"
grep -q '^guestbook v1 on ' "$data/answer" || fail "version 1 did not answer"
grep -q '^- hello from the demo$' "$data/answer" || fail "the entry is not there"

say "Scaled from 2 to 4"
run scale deployment/web --replicas 4
run rollout status deployment/web --timeout 60s
[ "$("$pontoon" get endpoints web -o 'jsonpath={.subsets[*].addresses[*].ip}' | wc -w)" -eq 4 ] || fail "not 4 endpoints"

say "Rolled out to v2"
run set env deployment/web GUESTBOOK_VERSION=v2
run rollout status deployment/web --timeout 60s
ask | tee "$data/answer"
grep -q '^guestbook v2 on ' "$data/answer" || fail "version 2 did not answer"

say "Rolled back to v1, with nothing forgotten"
run rollout history deployment/web
run rollout undo deployment/web
run rollout status deployment/web --timeout 60s
ask | tee "$data/answer"
grep -q '^guestbook v1 on ' "$data/answer" || fail "version 1 did not answer after the rollback"
grep -q '^- hello from the demo$' "$data/answer" || fail "the entry was lost"

say "A container from an image, without a container engine"
if unshare --mount true 2>/dev/null || unshare --map-root-user --mount true 2>/dev/null; then
  "$here/../hello/build.sh" >"$data/hello.tar"
  run image load "$data/hello.tar"
  run apply -f "$here/../hello/hello.yaml"
  run rollout status deployment/hello --timeout 60s
  run exec deploy/hello -- ls /bin
  run exec deploy/hello -- wget -qO- http://127.0.0.1:8080/
else
  echo "Left out: this user may not make the mount namespace that an image needs."
fi

say "Done: the cluster and its pods go"
