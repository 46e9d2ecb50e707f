#!/bin/bash
# machine.sh DIRECTORY VERB...: one machine of chaos-year. It stands in for systemd and the hypervisor.
# DIRECTORY has the machine's `disk`, its `hostname`, its clock's `offset`, and UNIT.flags for each unit.
# The directory above it has the real `pontoon`, the `first-program`, and the release `keys`.
set -euo pipefail
home=$1 verb=$2
shift 2
root=$home/root
# A clone has its disk at the original's path.
[ ! -e "$home/original" ] || root=$(<"$home/original")
export HOME=$home NO_PROXY='*' no_proxy='*'

with_clock() {
  local library=(/usr/lib/*/faketime/libfaketimeMT.so.1)
  [ -e "${library[0]}" ] || { echo "install Debian's package faketime" >&2; exit 1; }
  LD_PRELOAD=${library[0]} FAKETIME_TIMESTAMP_FILE=$home/offset FAKETIME_CACHE_DURATION=1 \
    FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 exec "$@"
}

# unit NAME PROGRAM FLAG...: Restart=always. It waits for its flags, which hold the join token.
unit() {
  local flags
  until [ -e "$home/$1.flags" ]; do sleep 0.2; done
  read -ra flags <"$home/$1.flags"
  until [ -e /run/halting ]; do
    echo "--- starts with the clock at $(<"$home/offset") s"
    with_clock "$2" "$1" "${@:3}" "${flags[@]}" &
    echo $! >"/run/$1.pid"
    wait $! || echo "--- exited with $?"
    rm "/run/$1.pid"
    rm "/run/$1.stopped" 2>/dev/null || sleep 2
  done >>"$home/$1.log" 2>&1
}

stop() {
  local pid
  pid=$(cat "/run/$1.pid" 2>/dev/null) || return 0
  touch "/run/$1.stopped"
  kill "-$2" "$pid" || return 0
  while [ -e "/proc/$pid" ]; do sleep 0.05; done
}

boot() {
  cat "$home/hostname" >/proc/sys/kernel/hostname
  mkdir -p "$root"
  mount -o loop,discard,errors=remount-ro "$home/disk" "$root"
  if [ ! -e "$root/bin" ]; then
    install -D "$home/../first-program" "$root/bin/pontoon"
    mkdir -p "$root/node/registries/$1"
    echo "server = \"http://$1\"" >"$root/node/registries/$1/hosts.toml"
    sync -f "$root"
  fi
  # All machines share one tree of cgroups, where a clone would find the original's pods.
  [ ! -e "$home/original" ] || umount -R /sys/fs/cgroup
  mkfifo /run/power-button
  export PONTOON_UPDATER_DIR=$root/updater
  unit server "$root/bin/pontoon" --data-dir "$root/server" --listen 0.0.0.0:6443 &
  unit agent "$root/bin/pontoon" --data-dir "$root/node" --container-logs "$root/logs" --kubelet-dir "$root/kubelet" &
  unit updater "$home/../pontoon" --directory "$root/updater" --program "$root/bin/pontoon" --keys "$home/../keys" \
    --restart-command "'$0' '$home' restart server" --restart-command "'$0' '$home' restart agent" \
    --reboot-command "'$0' '$home' halt" &
  read -r </run/power-button
  touch /run/halting
  stop agent PWR
  stop server TERM
  sync -f "$root"
  touch "$home/halted"
  sleep infinity
}

# Without the mount, a fault of the disk would hit the real machine's file system.
own_disk() { [[ $(findmnt -n -o SOURCE --mountpoint "$root") = /dev/loop* ]] || { echo "$root is not mounted" >&2; exit 1; }; }

case $verb in
  client) KUBECONFIG=$home/kubeconfig with_clock "$home/../pontoon" "$@" ;;
  boot) boot "$@" ;;
  restart) own_disk; stop "$1" TERM ;;
  halt) own_disk; echo 1<>/run/power-button ;;
  builds) for name in server agent; do tr '\0' '\n' <"/proc/$(<"/run/$name.pid")/environ" | sed -n 's/^TEST_BUILD=//p'; done ;;
  kubeconfig) cat "$root/server/admin.kubeconfig" ;;
  free-bytes) own_disk; echo $(($(stat -f -c '%a * %S' "$root"))) ;;
  drop-unsynced) own_disk; xfs_io -x -c shutdown "$root" ;;
  fail-disk) own_disk; mount -o remount,abort "$root"; ! touch "$root/written" 2>/dev/null ;;
  snapshot)
    own_disk
    trap 'fsfreeze --unfreeze "$root"' EXIT
    fsfreeze --freeze "$root"
    cp --sparse=always "$home/disk" "$1" ;;
  *) echo "machine.sh: there is no verb $verb" >&2; exit 2 ;;
esac
