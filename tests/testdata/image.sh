#!/usr/bin/env bash
# Makes the container image of $PONTOON on the Docker at $DOCKER_HOST, runs a cluster in it, and prints
# what a pod gets from a service that it calls by name.
set -euo pipefail
cd "$(dirname "$0")/../.."
source examples/steps.sh
: "${DOCKER_HOST:?name a Docker of the test}"

pontoon() { docker exec --interactive cluster pontoon "$@"; }
{
  DOCKER_BUILDKIT=0 deploy/container/build.sh
  # The part of --privileged that pods need. Machines that are containers themselves cannot give all.
  docker run --detach --init --name cluster --hostname inside --network none \
    --cap-add={SYS_ADMIN,NET_ADMIN} --security-opt={apparmor,seccomp,systempaths}=unconfined \
    --volume /data --env KUBECONFIG=/data/admin.kubeconfig pontoon dev --data-dir /data
  trap 'docker logs --tail 30 cluster >&2' EXIT
  await "a ready node" pontoon wait --for condition=Ready node/inside
  docker exec cluster grep -q 'BEGIN CERTIFICATE' /etc/ssl/certs/ca-certificates.crt
  examples/hello/build.sh | pontoon image load -
  pontoon apply -f - <examples/hello/hello.yaml
  pontoon expose deployment/hello --port 80 --target-port 8080
  pontoon rollout status deployment/hello --timeout 60s
} >&2
await "an answer of the service" pontoon exec deployment/hello -- wget -qO- http://hello/
