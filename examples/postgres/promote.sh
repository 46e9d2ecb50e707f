#!/usr/bin/env bash
# promote.sh POD: makes the replica in this pod the primary. It can be repeated.
set -euo pipefail

pod="${1:?name the pod of the replica, such as db-1}"
pontoon="${PONTOON:-pontoon}"
sql() { "$pontoon" exec "$pod" -- psql -qAtc "$1"; }

# The first primary has no such setting, and must not get the clients back.
source="$(sql 'SHOW primary_conninfo')"
[ -n "$source" ] || { echo "$pod was never a replica" >&2; exit 1; }
# From here on the old primary can finish no commit, because nobody confirms it.
[ "$(sql 'SELECT CASE WHEN pg_is_in_recovery() THEN pg_promote() ELSE true END')" = t ] ||
  { echo "$pod is still replaying its log; try again" >&2; exit 1; }
sql "ALTER SYSTEM SET synchronous_standby_names = ''"
sql 'SELECT pg_reload_conf()' >/dev/null
"$pontoon" patch configmap db -p "{\"data\": {\"primary\": \"$pod\"}}"
"$pontoon" patch service db -p "{\"spec\": {\"selector\": {\"statefulset.kubernetes.io/pod-name\": \"$pod\"}}}"
