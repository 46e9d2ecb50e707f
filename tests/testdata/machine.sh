#!/bin/sh
# Stands in for systemd on a machine with an agent, an updater and maybe a server: machine.sh DIRECTORY VERB [ROLE].
# A reboot ends these and the pods, and changes the updater's boot id. The kernel's rules stay.
set -eu
root=$1
cd "$root"
exec </dev/null >>machine.log 2>&1
export PONTOON_CONTAINER_LOGS="$root/logs" PONTOON_KUBELET_DIR="$root/kubelet"

start() {
  if [ "$1" = updater ]; then
    setsid ./real updater --directory "$root/updater" --program "$root/pontoon" --keys "$root/keys" \
      --boot-id-file "$root/boot-id" --restart-command "sh '$0' '$root' restart" \
      --reboot-command "setsid -f sh '$0' '$root' reboot >/dev/null 2>&1; until rm '$root/down'; do sleep 0.1; done" &
  else
    # shellcheck disable=SC2046 # The file has several words.
    setsid ./pontoon "$1" --updater-dir "$root/updater" $(cat "$1.flags") &
  fi
  echo $! >"$1.pid"
  # The updater may end the process group of its command, so the program must have left it.
  while [ "$(cut -d' ' -f6 "/proc/$!/stat" || echo $!)" != $! ]; do sleep 0.1; done
}

stop() {
  [ -e "$1.pid" ] || return 0
  pid=$(cat "$1.pid")
  # A crashed program's pid may belong to a stranger by now.
  grep -qsF "$root/updater" "/proc/$pid/cmdline" || return 0
  python3 -c "import os, signal; os.kill($pid, signal.SIG$2)"
  while grep -qs 'State:.[^Z]' "/proc/$pid"/task/*/status; do sleep 0.1; done
}

roles=agent
[ ! -e server.flags ] || roles="server agent"

case $2 in
  start) start "$3" ;;
  crash) stop "$3" KILL; start "$3" ;;
  restart) for role in $roles; do stop "$role" TERM; start "$role"; done ;;
  reboot)
    touch down
    stop agent PWR; stop server TERM; stop updater KILL
    printf + >>boot-id
    for role in updater $roles; do start "$role"; done ;;
esac
