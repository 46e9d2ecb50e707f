#!/usr/bin/env bash
# Runs a containerd and a dockerd for tests, with their files and sockets in the directory $1.
#
# Prints "ready" when Docker answers. Each line of input starts dockerd again, after a test has killed
# it. The end of input ends both daemons and their containers, and removes the directory.
set -uo pipefail

home="$1"
# dockerd changes the bridges and the firewall of its network, so it gets an empty one.
[ "${2:-}" = --inside ] || exec setsid unshare --net "$0" "$home" --inside
ip link set lo up
group="$(basename "$home")"

cat >"$home/containerd.toml" <<END
version = 2
root = "$home/containerd"
state = "$home/containerd-state"
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]
[grpc]
address = "$home/containerd.sock"
END
echo '{}' >"$home/daemon.json"

docker() { command docker --config "$home/client" --host "unix://$home/docker.sock" "$@"; }
ctr() { command ctr --address "$home/containerd.sock" "$@"; }

# await PID COMMAND...: waits until the command succeeds, as long as the process lives.
await() {
  local deadline=$((SECONDS + 90))
  until "${@:2}" >/dev/null 2>&1; do
    kill -0 "$1" 2>/dev/null && [ $SECONDS -lt $deadline ] || { tail -n 20 "$home/log" >&2; return 1; }
    sleep 0.05
  done
}

start() {
  rm -f "$home/docker.pid"
  dockerd --config-file "$home/daemon.json" --host "unix://$home/docker.sock" \
    --data-root "$home/docker" --exec-root "$home/run" --pidfile "$home/docker.pid" \
    --containerd "$home/containerd.sock" --bridge none --iptables=false --live-restore \
    --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "/$group" </dev/null >>"$home/log" 2>&1 &
  dockerd=$!
  await $dockerd curl --fail --max-time 30 --unix-socket "$home/docker.sock" http://docker/_ping
}

end() {
  exec >/dev/null 2>&1
  kill -CONT "${dockerd:-}" || start
  for container in $(docker ps --all --quiet); do docker rm --force --volumes "$container"; done
  for space in $(ctr namespaces list --quiet); do
    for task in $(ctr -n "$space" tasks list --quiet); do ctr -n "$space" tasks rm --force "$task"; done
    rmdir "/run/containerd/runc/$space"
  done
  kill -KILL "$dockerd" "$containerd"
  wait
  findmnt --raw --noheadings --output TARGET | grep "^$home/" | sort --reverse | xargs -r umount --lazy
  find /sys/fs/cgroup/"$group" /sys/fs/cgroup/*/"$group" -depth -type d -delete
  rm -rf --one-file-system "$home"
}

containerd --config "$home/containerd.toml" </dev/null >>"$home/log" 2>&1 &
containerd=$!
trap end EXIT
await $containerd test -S "$home/containerd.sock" || exit
while start && echo ready && read -r; do wait $dockerd; done 2>&1
