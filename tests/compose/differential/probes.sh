# Functions for the probes of cases.

# The process of the service.
main() { pidof serve | tr ' ' '\n' | sort -n | head -n 1; }
status() { grep -E "^($1):" "/proc/$(main)/status"; }
variables() { tr '\0' '\n' <"/proc/$(main)/environ" | sed 's/^HOSTNAME=.*/HOSTNAME/' | sort; }
# Adds this phase to a file, and prints the phases that it has kept.
keep() { grep -qsx "$PHASE" "$1" || echo "$PHASE" >>"$1"; xargs <"$1"; }
owner() { stat -Lc '%n %u:%g %a' "$@"; }
may() { if "$@" >/dev/null 2>&1; then echo yes; else echo no; fi; }
# ask HOST [PORT] [client]: prints which service answers, or which client it sees.
ask() { timeout 5 busybox wget -qO- "http://$1:${2:-8000}/cgi-bin/${3:-who}"; }
options() { awk -v at="$1" '$2 == at { print $3 "," $4 }' /proc/mounts | tr , '\n' | grep -Ex 'tmpfs|r[ow]|no(exec|suid|dev)' | xargs; }
size() { df -kP "$1" | awk 'NR == 2 { print $2 }'; }
# cgroup FILE-OF-V1 FILE-OF-V2
cgroup() { cat "/sys/fs/cgroup/$2" 2>/dev/null || cat "/sys/fs/cgroup/${1%%.*}/$1"; }
