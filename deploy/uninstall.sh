#!/usr/bin/env bash
# Installed as pontoon-uninstall. Removes what Pontoon's systemd units have made on this machine, and
# then Pontoon. It needs no working cluster or program, and can be run again after a failure.
set -euo pipefail
shopt -s nullglob
export LC_ALL=C PATH=$PATH:/usr/sbin:/sbin

usage() {
  cat <<'END'
Usage: pontoon-uninstall [--dry-run] [--keep-data] [--yes]

Lists what Pontoon has on this machine, asks, and removes it.
  --dry-run    only list
  --keep-data  keep the store, volumes, images, local backups and settings
  --yes        do not ask
END
}

fail() { echo "error: $*" >&2; exit 1; }
has() { command -v "$1" >/dev/null; }
existing() { for path; do [ ! -e "$path" ] || echo "$path"; done; }
# each LIST COMMAND...: runs the command for each line that the function LIST prints.
each() {
  local items item
  mapfile -t items < <("$1")
  for item in "${items[@]}"; do "${@:2}" "$item"; done
}

# FNV-1a, from which a node makes its names in the kernel (`node.rs` of pontoon, `names.rs` of network).
# So the links and pods of a `pontoon dev` on this machine are not touched.
fnv() {
  local hash=$((0xcbf29ce484222325)) byte
  for byte in $(printf %s "$1" | od -An -v -tu1); do hash=$(((hash ^ byte) * 0x100000001b3)); done
  printf %016x "$hash"
}
agent=$(realpath -m /var/lib/pontoon-agent)
kubelet=$(realpath -m /var/lib/kubelet)
instance=$(fnv "$agent" | cut -c 1-8)
hash=$(fnv "$instance")
route_table=$((0x70${hash:2:6}))
# The uids of pods. One that has ended has only its logs.
read_pods() { mapfile -t pods < <(for path in "$agent"/agent/{pods,logs}/*; do echo "${path##*[/_]}"; done | sort -u); }

# What there is. Each function prints one line for each thing.

units() { systemctl list-unit-files --no-legend pontoon-{agent,proxy,server,updater}.service 2>/dev/null | cut -d ' ' -f 1; }
cgroups() { existing /sys/fs/cgroup{,/*}/{pontoon/"$instance"{,-containerd},system.slice/pontoon-agent.service}; }
processes_in() { find "$1" -name cgroup.procs -exec cat {} + 2>/dev/null || true; }
processes() { each cgroups processes_in | sort -u; }
links() { ip -brief link | grep -oE "^(p${hash:10}[0-9a-f]{8}|(vx|wg)${hash:10})\b"; }
tables() { ! has nft || nft list tables | grep -E " pontoon_$instance(-|\$)"; }
legacy_rules() {
  ! grep -qsx filter /proc/net/ip_tables_names || iptables-legacy -S | sed -n "/\"pontoon_$instance /s/^-A/-D/p"
}
# Rules that the agent has put into other programs' chains.
rules() {
  ! has nft || nft --handle list ruleset 2>/dev/null | awk -v own="comment \"pontoon_$instance " '
    $1 == "table" { table = $2 " " $3 }
    $1 == "chain" { chain = $2 }
    index($0, own) { print "rule", table, chain, "handle", $NF }'
}
loops() {
  losetup --list --noheadings --output NAME,BACK-FILE | while read -r device file; do
    [[ $file != "$agent"/* ]] || echo "$device"
  done
}
data() { existing /var/lib/pontoon{,-proxy,-agent} /etc/pontoon; }
logs() { for pod in "${pods[@]}"; do existing /var/log/pods/*_"$pod"; done; }
range() { sed -n "s/.*\"$1\": *\"\([0-9./]*\)\".*/\1/p" "$agent/enrolment.json" 2>/dev/null || true; }

# Another node or a kubelet may use the same directory. Then only the places of our pods are ours.
kubelet_places() {
  local place is_shared=''
  [ -d "$agent" ] || return 0
  for place in "$kubelet"/pods/*; do
    if [[ " ${pods[*]} " = *" ${place##*/} "* ]]; then echo "$place"; else is_shared=yes; fi
  done
  [ -n "$is_shared" ] || [ -e "$kubelet/cpu_manager_state" ] || existing "$kubelet"
}

# Mount points below a directory, the deepest first.
mounts_below() {
  local point
  while read -r _ _ _ _ point _; do
    printf -v point %b "${point//\\/\\0}"
    [[ $point != "$1"/* ]] || printf '%s\n' "${point//$'\n'/?}"
  done </proc/self/mountinfo | sort -r
}
mounts() {
  { mounts_below "$agent"; each kubelet_places mounts_below; } | sort -ru | while IFS= read -r point; do
    findmnt --fstab --mountpoint "$point" >/dev/null || echo "$point"
  done
}

list() {
  local kind
  for kind in units cgroups mounts loops links tables rules legacy_rules logs; do
    each $kind printf '  %-12s %s\n' "${kind%s}"
  done
  printf '  %-12s %s\n' pods "${#pods[@]}, with their routes and addresses" program "$(dirname "$0")/pontoon, with its files"
  [ -n "$keep_data" ] || each data printf '  %-12s %s\n' DATA
}

# Removal, in the order of main.

stop_units() {
  [ -d /run/systemd/system ] || return 0
  # First, because it may restart the others.
  ! systemctl is-active --quiet pontoon-updater || systemctl stop pontoon-updater
  # As at a shutdown, pods get their time to end.
  if systemctl is-active --quiet pontoon-agent; then
    systemctl kill --kill-who=main --signal=PWR pontoon-agent
    systemctl stop pontoon-agent
  fi
  each units systemctl disable --now --quiet
  systemctl reset-failed 'pontoon-*'
}

clear_engines() {
  if [ -d "$agent/docker" ] && has docker; then
    docker ps --all --quiet --filter "label=pontoon.instance=$instance" | xargs -r docker rm --force >/dev/null
  fi
  if [ -d "$agent/containerd" ] && has ctr; then
    local ctr=(ctr --namespace "pontoon-$instance")
    "${ctr[@]}" tasks list --quiet | xargs -r "${ctr[@]}" tasks delete --force
    "${ctr[@]}" containers list --quiet | xargs -r "${ctr[@]}" containers delete
    "${ctr[@]}" leases list --quiet | xargs -r "${ctr[@]}" leases delete --sync
    "${ctr[@]}" images list --quiet | xargs -r "${ctr[@]}" images delete --sync >/dev/null
    ctr namespaces remove "pontoon-$instance" >/dev/null || echo "Left: containerd's namespace pontoon-$instance"
  fi
}

# A killed replica would leave its RAID array and NBD devices behind.
replicas() {
  local pid
  for pid in $(processes); do
    [[ $(readlink "/proc/$pid/cwd") != "$agent"/agent/volumes/* ]] || [ ! -e "/proc/$pid/cwd/replica" ] || echo "$pid"
  done
}
end_replicas() {
  local deadline=$((SECONDS + 30))
  each replicas kill -TERM 2>/dev/null || true
  while [ -n "$(replicas)" ] && [ $SECONDS -lt $deadline ]; do sleep 0.1; done
}

remove_cgroup() { find "$1" -depth -type d -delete 2>/dev/null || true; }
end_processes() {
  end_replicas
  local deadline=$((SECONDS + 60))
  while [ -n "$(cgroups)" ]; do
    [ $SECONDS -lt $deadline ] || fail "the processes $(processes | xargs) do not end: restart the machine, and run this again"
    processes | xargs -r bash -c 'kill -KILL "$@"' - 2>/dev/null || true
    sleep 0.1
    each cgroups remove_cgroup
  done
  rmdir /sys/fs/cgroup{,/*}/pontoon 2>/dev/null || true
}

unmount_all() {
  local before
  # Mounts can lie on top of each other, so it takes rounds.
  while [ -n "$(mounts)" ]; do
    before=$(wc -l </proc/self/mountinfo)
    # Otherwise unmounting below a bound directory would also unmount below its original.
    each mounts mount --no-canonicalize --make-rprivate 2>/dev/null || true
    each mounts umount --no-canonicalize 2>/dev/null || true
    [ "$(wc -l </proc/self/mountinfo)" -lt "$before" ] || fail "no data was deleted, because these mounts are in use:"$'\n'"$(mounts)"
  done
  each loops losetup --detach
}

# The kernel removes a pod's link by itself, a moment after its namespace.
remove_link() { ip link delete "$1" 2>/dev/null || [ ! -e "/sys/class/net/$1" ] || fail "the link $1 cannot be deleted"; }

clear_routes() {
  local services own
  while ip rule delete table $route_table 2>/dev/null; do :; done
  ip route flush table $route_table 2>/dev/null || true
  services=$(range serviceCidr)
  [ -n "$services" ] || return 0
  # The protocol numbers of routes to other nodes.
  ip route flush proto 112
  ip route flush proto 113
  own=$(ip route show table all type local exact "$services" | sed -n 's/.* src \([0-9.]*\).*/\1/p')
  [ -n "$own" ] || return 0
  ip route flush table all type local exact "$services"
  # The node has the first two addresses of its pods' network.
  ip address flush dev lo to "$own/31"
}

clear_network() {
  # Without its table, this node has not run since the boot, and equal routes are another node's.
  [ -z "$(tables; links)" ] || clear_routes
  each links remove_link
  each rules nft delete
  legacy_rules | xargs -r -L 1 iptables-legacy
  each tables nft delete
  if [ "$(cat "$agent/network/forwarding-was-off" 2>/dev/null)" = "$(cat /proc/sys/kernel/random/boot_id)" ] &&
    [[ $(nft list tables) != *" pontoon_"* ]] && [ ! -e /sys/class/net/docker0 ]; then
    echo 0 >/proc/sys/net/ipv4/ip_forward
  fi
}

# `rm --one-file-system` would not do: it enters a bind mount of the same file system, and no subvolume.
is_plain() { [ ! -L "$1" ] && ! mountpoint -q "$1" && [ -z "$(mounts_below "$(realpath "$1")")" ]; }
delete() {
  if is_plain "$1"; then rm -rf "$1"; else echo "Left: $1 is a link or has a mount. Delete its contents yourself."; fi
}
# Files there may be the data of a CSI driver.
tidy() {
  ! is_plain "$1" || find "$1" -depth \( -type s -o -type d -empty \) -delete
  [ ! -e "$1" ] || echo "Left: $1 has files or mounts of other programs."
}

clear_files() {
  each logs delete
  for pod in "${pods[@]}"; do
    [ ! -d /var/log/containers ] || find /var/log/containers -maxdepth 1 -lname "*$pod/*" -delete
  done
  each kubelet_places tidy
  rmdir /var/log/{pods,containers} /run/secrets{/kubernetes.io{/serviceaccount,},} 2>/dev/null || true
  [ -z "$keep_data" ] || return 0
  each data delete
  # The addresses of servers, which root's commands remember.
  local notes=${XDG_DATA_HOME:-$(getent passwd 0 | cut -d : -f 6)/.local/share}/pontoon
  rm -rf "$notes/servers"
  rmdir "$notes" 2>/dev/null || true
  # Files that are left keep their owner.
  [ -n "$(data)" ] || ! getent passwd pontoon >/dev/null || userdel pontoon
  rm -rf /etc/systemd/system/pontoon-{agent,proxy,server,updater}.service.d
}

remove_program() {
  local share=/usr/local/share action=purge
  [ ! -e /etc/pontoon ] || action=remove
  if [ -d $share/pontoon/setup ]; then
    rm -f /usr/local/lib/systemd/system/pontoon-{agent,proxy,server,updater}.service
    sh $share/pontoon/setup/postrm $action
    rm -rf $share/{,doc/,bash-completion/completions/,zsh/site-functions/_}pontoon \
      $share/fish/vendor_completions.d/pontoon.fish /usr/local/bin/pontoon{,-uninstall}
  fi
  if dpkg --status pontoon >/dev/null 2>&1; then dpkg --$action pontoon >/dev/null; fi
}

main() {
  local dry_run='' keep_data='' answer='' word
  for word; do
    case $word in
      --dry-run) dry_run=yes ;;
      --keep-data) keep_data=yes ;;
      --yes) answer=yes ;;
      -h | --help) usage; return ;;
      *) usage >&2; exit 2 ;;
    esac
  done
  [ "$(id -u)" -eq 0 ] || fail "run this as root"
  echo "To be removed from $HOSTNAME:"
  read_pods
  list
  [ -n "$keep_data" ] || echo "DATA has this server's store, its local backups, and this node's volumes. --keep-data keeps it."
  echo "If the cluster goes on without this machine, \`pontoon cluster remove NAME\` must come first."
  [ -z "$dry_run" ] || return 0
  [ -n "$answer" ] || [ ! -t 0 ] || read -r -p "Type yes to remove all this: " answer
  [ "$answer" = yes ] || fail "nothing was removed; without a terminal, add --yes"

  cd /
  stop_units
  clear_engines
  end_processes
  [ ! -e "$agent/agent.lock" ] || flock --nonblock "$agent/agent.lock" true || fail "an agent that systemd did not start uses $agent: end it"
  read_pods
  unmount_all
  clear_network
  clear_files
  remove_program
  echo "Pontoon is removed."
}

main "$@"
