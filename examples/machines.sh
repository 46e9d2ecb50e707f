# start_machines COUNT "$@": a server and COUNT nodes. The demo goes on in the server's network, with
# its files in $data. The link of node-N there is portN, and its own network is $data/network-N.
# All runs in namespaces of its own. The kernel removes its processes, mounts and links at the end.
start_machines() {
  apart=(unshare --net --pid --mount-proc --kill-child)
  trap 'exit 130' INT

  if [ "${2:-}" != --inside ]; then
    say "A server and $1 nodes"
    if ! "${apart[@]}" true 2>/dev/null; then
      echo "Left out: $1 nodes on one machine need root. Try: sudo PONTOON=$pontoon $0"
      exit 0
    fi
    data="$(mktemp -d "${TMPDIR:-/tmp}/pontoon-demo.XXXXXX")"
    cleanup() {
      [ $? -eq 0 ] || tail -n 30 "$data"/*.log >&2 || true
      for group in $(sort -u "$data/groups" 2>/dev/null); do
        find /sys/fs/cgroup/"$group" /sys/fs/cgroup/*/"$group" -depth -type d -delete 2>/dev/null || true
      done
      rm -rf "$data"
    }
    trap cleanup EXIT
    "${apart[@]}" "$0" --inside "$data"
    exit
  fi

  data="$3"
  trap '[ $? -eq 0 ] || timeout 10 "$pontoon" get pods,events -A >&2 || true; note_groups' EXIT
  ip link set lo up
  ip link add switch up address 02:00:00:00:77:64 type bridge
  ip address add 192.168.77.100/24 dev switch
  mkdir "$data/kubelet"

  export KUBECONFIG="$data/server/admin.kubeconfig"
  "$pontoon" server --data-dir "$data/server" --listen 192.168.77.100:6443 >"$data/server.log" 2>&1 &
  await "the server starts" grep -q ' serves https://' "$data/server.log"
  for number in $(seq "$1"); do boot "$number"; done
  run get nodes -o wide
}

# Control groups outlive namespaces.
note_groups() { grep -Ehos "pontoon/[0-9a-f]{8}" /proc/[0-9]*/cgroup >>"$data/groups" || true; }

# on NUMBER COMMAND...: runs a command on a machine.
on() { nsenter --target "${inits[$1]}" --net --pid --mount "${@:2}"; }

# boot NUMBER: starts the machine of node-NUMBER. $data/kubelet stands for its /var/lib/kubelet.
boot() {
  local own="$data/node-$1-kubelet"
  mkdir -p "$own"
  # The first process of a machine reads its pid from our /proc, then mounts its own, and reaps orphans.
  read -r "inits[$1]" < <(unshare --net --pid --mount --fork bash -c \
    'read -r pid _ </proc/self/stat; mount -t proc proc /proc; echo $pid; sleep infinity & wait' 2>/dev/null)
  ln -sf "/proc/${inits[$1]}/ns/net" "$data/network-$1"
  on "$1" mount --bind --make-shared "$own" "$data/kubelet"
  ip link add "port$1" up master switch type veth peer name uplink address "02:00:00:00:77:0$1" netns "${inits[$1]}"
  on "$1" sh -ec "ip link set lo up; ip address add 192.168.77.$1/24 dev uplink; ip link set uplink up"
  start_agent "$1"
  await "node-$1 joins" "$pontoon" wait --for=condition=Ready "node/node-$1" --timeout=5s
}

start_agent() {
  local node="$data/node-$1"
  [ -e "$node.token" ] || "$pontoon" cluster token create --role agent >"$node.token" 2>/dev/null
  on "$1" sh -c 'echo $$ >"$0"; exec "$@"' "$node.pid" "$pontoon" agent --server https://192.168.77.100:6443 \
    --token-file "$node.token" --node-name "node-$1" --runtime process --data-dir "$node" \
    --container-logs "$node-logs" --kubelet-dir "$data/kubelet" >>"$node.log" 2>&1 &
}

# switch_off NUMBER: cuts the machine's cable, and kills all its processes at once.
switch_off() {
  note_groups
  ip link delete "port$1"
  kill -KILL "${inits[$1]}"
  await "node-$1 is off" test ! -e "/proc/${inits[$1]}"
}
