#!/usr/bin/env bash
# Loads a web application with wrk until it has three pods, and then waits until it has one again.
# Takes about two minutes. Needs the program pontoon ($PONTOON), python3 and wrk.
command -v wrk >/dev/null || { echo "demo: wrk is missing: apt-get install wrk" >&2; exit 1; }
set -euo pipefail

here="$(cd "$(dirname "$0")" && pwd)"
source "$here/../dev.sh"

say "One pod, and an autoscaler"
run apply -f "$here/web.yaml"
run rollout status deploy/web --timeout 60s

say "Under load it grows"
"$pontoon" apply -f - <<'END'
apiVersion: v1
kind: Pod
metadata: {name: load}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - {name: wrk, image: host, command: [sh, -c, "while wrk -t1 -c4 -d10s --timeout 10s http://web/; do :; done"]}
END
run wait deploy/web '--for=jsonpath={.status.readyReplicas}=3' --timeout 180s
run get hpa
run top pods
"$pontoon" logs load | grep -E 'Requests/sec|Non-2xx|errors'

say "Without load it shrinks"
run delete pod load
run wait deploy/web '--for=jsonpath={.status.replicas}=1' --timeout 180s
run describe hpa web
