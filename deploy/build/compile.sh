#!/usr/bin/env bash
# compile.sh STAGE [COMMAND...]: runs a Cargo command that builds `program`, `tests` or `release`.
# Before the first build of a stage, it checks the disk and says how long that build takes.
# Without a command, it only checks.
# Every build gets no more jobs than fit into memory. CHECK_MACHINE=no goes on where it would refuse.
set -euo pipefail
stage=${1:?usage: compile.sh STAGE [COMMAND...]}
shift
target=${CARGO_TARGET_DIR:-target}

profile=${PROFILE:-dev}
[ "$stage" != release ] || profile=release
output=$target/${profile/#dev/debug}

# `minutes` holds for two cores of 2 GHz. `disk_gb` is the size of `output` afterwards, with what tests install.
case $stage in
  program) what="the program" minutes=20 disk_gb=4 ;;
  tests)
    what="the tests" minutes=13 disk_gb=10
    [ -e "$output/pontoon" ] || what="the program and the tests" minutes=33 ;;
  release) what="the optimised program" minutes=50 disk_gb=5 ;;
  *) echo "compile.sh: STAGE is program, tests or release, not $stage" >&2; exit 2 ;;
esac
# The largest crates and the units of RocksDB each take this much.
job_mb=2500

refuse() {
  echo "$1" >&2
  [ "${CHECK_MACHINE:-}" = no ] || { echo "Nothing was built. CHECK_MACHINE=no tries anyway." >&2; exit 1; }
}

# Memory and swap, or the limit of a container.
memory_mb() {
  local mb file limit
  mb=$(awk '/^(MemTotal|SwapTotal):/ {kb += $2} END {print int(kb / 1024)}' /proc/meminfo)
  for file in /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes; do
    limit=$(cat "$file" 2>/dev/null) || continue
    if [[ $limit =~ ^[0-9]+$ ]] && ((limit >> 20 < mb)); then mb=$((limit >> 20)); fi
  done
  echo "$mb"
}

mkdir -p "$target"
memory=$(memory_mb) cores=$(nproc) built=$output/.built-$stage
if [ ! -e "$built" ]; then
  used=$({ du -sm "$output" 2>/dev/null || echo 0; } | awk '{print $1; exit}')
  free=$(df -Pm "$target" | awk 'NR == 2 {print $4}')
  needed=$((disk_gb * 1024 - used))
  ((free >= needed)) ||
    refuse "Building $what needs $needed MB of disk space in $target, which has $free MB. Free some, or set CARGO_TARGET_DIR."
  ((memory >= job_mb)) ||
    refuse "Building $what needs $job_mb MB of memory, and this machine has $memory MB. Add memory or swap."
fi
[ $# -gt 0 ] || exit 0
if [ ! -e "$built" ]; then
  echo "Building $what. The first time, this takes about $minutes minutes on two cores. This machine has $cores."
  [ -e "$output/pontoon" ] || echo "Cargo prints no new line for some minutes while it compiles librocksdb-sys."
fi

jobs=$((memory / job_mb > 1 ? memory / job_mb : 1))
if ((jobs < cores)) && [ -z "${CARGO_BUILD_JOBS:-}" ]; then
  echo "With $memory MB of memory, the build uses $jobs of $cores cores. CARGO_BUILD_JOBS sets another number."
  export CARGO_BUILD_JOBS=$jobs
elif ((jobs >= 2 * cores)); then
  # Huge pages spare rustc most of its page faults, which are slow in a virtual machine. They cost memory.
  export MALLOC_CONF=${MALLOC_CONF:-thp:always,metadata_thp:always}
fi
# make passes SIGTERM only to this script.
if command -v setpriv >/dev/null; then set -- setpriv --pdeathsig TERM "$@"; fi
"$@"
mkdir -p "$output"
touch "$built"
