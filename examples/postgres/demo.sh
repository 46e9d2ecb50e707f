#!/usr/bin/env bash
# Kills the node of a PostgreSQL primary under load, promotes the replica, and counts the rows.
# Needs root, the program pontoon ($PONTOON), and the images of `make images` ($IMAGES).
set -euo pipefail

here="$(cd "$(dirname "$0")" && pwd)"
pontoon="$(realpath "${PONTOON:-pontoon}")"
source "$here/../steps.sh"
source "$here/../machines.sh"
start_machines 2 "$@"

sql() { "$pontoon" exec db-1 -- psql -h db -qAtc "$1"; }
replica_is() { [ "$(sql "SELECT sync_state FROM pg_stat_replication WHERE application_name = 'walreceiver'")" = "$1" ]; }
committed() { cat "$data"/client-* | grep -E '^[0-9a-f-]{36}$' | sort; }
is_busy() { [ "$(committed | wc -l)" -ge 500 ]; }

say "A primary and its replica on two nodes"
run image load "${IMAGES:-$here/../../target/images}/db.tar"
run apply -f "$here/postgres.yaml"
run rollout status statefulset/db --timeout 180s
await "the replica is synchronous" replica_is sync

say "Four clients write, and the primary's node dies"
sql 'CREATE TABLE orders (id uuid PRIMARY KEY DEFAULT gen_random_uuid())'
for client in 1 2 3 4; do
  "$pontoon" exec -i db-1 -- psql -h db -qAt >"$data/client-$client" 2>&1 \
    <<<'INSERT INTO orders DEFAULT VALUES RETURNING id \watch 0.001' &
done
await "the clients write" is_busy
node="$("$pontoon" get pod db-0 -o 'jsonpath={.spec.nodeName}')"
switch_off "${node#node-}"

say "promote.sh db-1"
PONTOON="$pontoon" "$here/promote.sh" db-1
await "the Service takes writes again" sql 'INSERT INTO orders DEFAULT VALUES'
missing="$(sql 'TABLE orders' | sort | comm -13 - <(committed) | wc -l)"
echo "$(committed | wc -l) rows were committed, and $missing are missing"
[ "$missing" -eq 0 ] || fail "committed rows are lost"

say "The node returns, and gets the new replica"
boot "${node#node-}"
run delete pvc/data-db-0 pod/db-0 --wait=false
await "db-0 follows db-1" replica_is async
run exec db-1 -- psql -qAt -c 'ALTER SYSTEM RESET synchronous_standby_names' -c 'SELECT pg_reload_conf()'
await "the replica is synchronous" replica_is sync
