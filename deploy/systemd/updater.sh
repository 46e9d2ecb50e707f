#!/bin/sh
# Starts `pontoon updater` for pontoon-updater.service, and has the commands that it needs under systemd.
# After an upgrade the updater keeps its arguments, so the next version of this script must take them too.
set -eu

# A unit that has failed or waits for its restart is in use too.
is_used() { [ "$(systemctl show --value --property ActiveState "$1")" != inactive ]; }

run() {
  # Until an upgrade is finished the old program is the watchdog, also after a power cut.
  program=$1/.pontoon-previous
  [ -x "$program" ] || program=$1/pontoon
  exec "$program" updater --directory /var/lib/pontoon-updater --program "$1/pontoon" --keys /etc/pontoon/release-keys \
    --check-command "sh $0 check" --finish-command "sh $0 finish $1" --reboot-command 'systemctl reboot' \
    --restart-command "sh $0 restart pontoon-server" --restart-command "sh $0 restart pontoon-agent"
}

check() {
  ! is_used pontoon-server || "$NEW_PROGRAM" config show server --config /etc/pontoon/server.yaml >/dev/null
  # systemd reads the file, because its syntax is not the shell's.
  ! is_used pontoon-agent || systemd-run --quiet --wait --pipe --collect --property RuntimeMaxSec=60 \
    --property EnvironmentFile=/etc/pontoon/agent.env \
    "$NEW_PROGRAM" config show agent --data-dir /var/lib/pontoon-agent >/dev/null
}

restart() {
  is_used "$1" || return 0
  ! timeout 60 systemctl restart "$1" || return 0
  # systemd would wait 15 minutes for an agent that hangs, and refuses a unit that has crashed too often.
  systemctl kill --kill-who=main --signal=KILL "$1" || true
  systemctl reset-failed "$1"
  systemctl restart "$1"
}

finish() {
  tree=${ARCHIVE%/*}/tree
  rm -rf "$tree"
  trap 'rm -rf "$tree"' EXIT
  mkdir "$tree"
  tar -xzf "$ARCHIVE" -C "$tree"
  sh "$tree/finish.sh" "$1"
}

case ${1:-} in
  run) run "$2" ;;
  check) check ;;
  restart) restart "$2" ;;
  finish) finish "$2" ;;
  *) echo "This is for pontoon-updater.service" >&2; exit 2 ;;
esac
