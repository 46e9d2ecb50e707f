#!/usr/bin/env bash
# Starts three servers on the Docker Engine of this machine, and writes pontoon.kubeconfig. `up.sh down`
# removes everything.
set -euo pipefail
cd "$(dirname "$0")"

compose() { docker-compose --project-name pontoon --file compose.yaml "$@"; }
pontoon() { compose exec -T server-1 /usr/local/bin/pontoon --kubeconfig /data/admin.kubeconfig "$@"; }

if [ "${1:-up}" = down ]; then
  compose down --volumes
  rm -f pontoon.kubeconfig
  exit
fi

wait_for() { # server
  for _ in $(seq 120); do
    [ "$(docker inspect --format '{{.State.Health.Status}}' "$(compose ps -q "$1")")" = healthy ] && return
    sleep 0.5
  done
  echo "$1 did not come up:" >&2
  compose logs --tail 30 "$1" >&2
  exit 1
}

compose up --detach server-1
wait_for server-1
for number in 2 3; do
  # A server that has joined ignores its token.
  declare -x "TOKEN_$number=$(pontoon cluster token create --role server)"
  compose up --detach --no-recreate "server-$number"
  wait_for "server-$number"
done
pontoon cluster status
# The file names all servers within seconds after they joined. Outside the network of the containers,
# the servers have ports of this machine.
until docker cp "$(compose ps -q server-1):/data/admin.kubeconfig" pontoon.kubeconfig && grep -q server-3: pontoon.kubeconfig; do
  sleep 0.5
done
sed -i 's#server-1:6443#127.0.0.1:6443#; s#server-2:6443#127.0.0.1:6453#; s#server-3:6443#127.0.0.1:6463#' pontoon.kubeconfig
echo "pontoon --kubeconfig $PWD/pontoon.kubeconfig get nodes    # any of the servers may go; for kubectl, run \`pontoon proxy\` with it"
