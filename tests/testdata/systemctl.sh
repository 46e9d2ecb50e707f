#!/bin/sh
# Stands in for systemd. It starts the package's units with their files below this script's directory.
root=$(dirname "$0")
for unit; do :; done
runs() { grep -qs 'State:.[^Z]' "/proc/$(cat "$root/$unit.pid" 2>/dev/null || echo none)/status"; }
case $1 in
  is-active) runs; exit ;;
  stop) exit ;;
esac
runs && exit
exec </dev/null >"$root/$unit.log" 2>&1
if [ "$unit" = pontoon-server ]; then
  STATE_DIRECTORY=$root/var/lib/pontoon "$PROGRAM" server --config "$root/etc/pontoon/server.yaml" --data-dir "$root/var/lib/pontoon" &
else
  set -a
  . "$root/etc/pontoon/agent.env"
  "$PROGRAM" agent --runtime "${NODE_RUNTIME:-hollow}" --node-name "$(basename "$root")" --data-dir "$root/var/lib/pontoon-agent" &
fi
echo $! >"$root/$unit.pid"
