#!/bin/sh
# Prepares the container for pods, if it is to be a node, and becomes `pontoon`.
set -eu

# With control groups v2, a group that has processes cannot give controllers to groups below it. So
# the container's processes move one level down. The machine's own root group has no cgroup.type.
groups=/sys/fs/cgroup
case "${1:-}" in dev | agent)
  if [ -e $groups/cgroup.type ] && mkdir -p $groups/init 2>/dev/null; then
    for process in $(cat $groups/cgroup.procs); do
      # It may have ended, as `cat` has.
      echo "$process" 2>/dev/null >$groups/init/cgroup.procs || true
    done
  fi
esac
exec /usr/local/bin/pontoon "$@"
