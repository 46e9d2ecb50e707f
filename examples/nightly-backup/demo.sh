#!/usr/bin/env bash
# Runs the nightly backup at once, loses a file, and gets it back. Needs the program pontoon ($PONTOON).
set -euo pipefail

here="$(cd "$(dirname "$0")" && pwd)"
source "$here/../dev.sh"

say "Data, and the backups of nine nights"
run apply -f "$here/backup.yaml"
run apply -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: desk}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: main
    image: host
    command: [sleep, infinity]
    volumeMounts: [{name: data, mountPath: /srv/data}, {name: backups, mountPath: /srv/backups}]
  volumes:
  - {name: data, persistentVolumeClaim: {claimName: data}}
  - {name: backups, persistentVolumeClaim: {claimName: backups}}
END
run wait --for=condition=Ready pod/desk --timeout=120s
run exec desk -- bash -c 'echo 42 >/srv/data/orders; touch /srv/backups/data-2001-01-0{1..9}.tar.gz'

say "One run, without waiting for the night"
run create job now --from cronjob/backup
run wait --for=condition=Complete job/now --timeout=120s
backups=($("$pontoon" exec desk -- ls /srv/backups))
[ ${#backups[@]} -eq 7 ] || fail "a week should be kept, not: ${backups[*]}"

say "A mistake, and the way back"
run exec desk -- rm /srv/data/orders
run exec desk -- tar -xzf "/srv/backups/${backups[-1]}" -C /srv/data ./orders
[ "$("$pontoon" exec desk -- cat /srv/data/orders)" = 42 ] || fail "the backup lacks the file"
