#!/usr/bin/env bash
# Rolls out a bad version under load. It takes itself back, and only its canary fails requests.
# Needs the program pontoon ($PONTOON), python3 and curl.
set -euo pipefail

here="$(cd "$(dirname "$0")" && pwd)"
source "$here/../dev.sh"

say "Three pods of v1, and a client that asks all the time"
run apply -f "$here/web.yaml" --wait
"$pontoon" apply --wait -f - <<'END'
apiVersion: v1
kind: Pod
metadata: {name: client}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: client
    image: host
    command: [sh, -c]
    args:
    - |
      until curl -so /dev/null -m 2 http://web; do sleep 0.1; done
      while sleep 0.02; do curl -sS -m 20 -w ' %{http_code}\n' http://web; done
END
answers() { "$pontoon" logs client | sort | uniq -c | tee "$data/answers" | grep ' v1 200$' >/dev/null; }
await "the client gets answers" answers

say "The bad version goes to one pod, and takes itself back"
run set env deploy/web VERSION=bad
! run rollout status deploy/web --timeout 120s 2>&1 | tee "$data/told" || fail "the bad version stayed"
grep -q 'was rolled back to revision 1' "$data/told" || fail "it was not rolled back"
is_gone() { [ "$("$pontoon" get pods -l app=web -o name | wc -l)" -eq 3 ]; }
await "the canary goes" is_gone

say "All answers: count, version, status"
answers
cat "$data/answers"
grep -q ' bad ' "$data/answers" || fail "the canary got no request"
! grep -Ev ' (v1 200|bad 200|bad 500)$' "$data/answers" || fail "a request failed that was not the canary's"
