#!/usr/bin/env bash
# as-nobody.sh DIRECTORY... -- COMMAND...: runs a command as the user `nobody`, who can reach these directories.
#
# A clone usually lies in a home directory that is closed to other users. The command then gets a mount
# namespace, in which that home has only these directories.
set -euo pipefail
given=("$@") hidden=()
declare -A homes=() descriptors=()
while [ "$1" != -- ]; do
  directory=$(realpath "$1") ancestors=()
  parent=$directory
  while parent=${parent%/*} && [ -n "$parent" ]; do ancestors=("$parent" "${ancestors[@]}"); done
  home=$(find / "${ancestors[@]}" -maxdepth 0 ! -perm -o=x -print -quit)
  [ -z "$home" ] || { homes[$home]=1; hidden+=("$directory"); }
  shift
done

if ((${#hidden[@]})); then
  [ -n "${AS_NOBODY_UNSHARED:-}" ] || AS_NOBODY_UNSHARED=1 exec unshare --mount --propagation slave "$0" "${given[@]}"
  for directory in "${hidden[@]}"; do
    exec {descriptor}<"$directory"
    descriptors[$descriptor]=$directory
  done
  for home in "${!homes[@]}"; do mount -t tmpfs -o mode=755 tmpfs "$home"; done
  for descriptor in "${!descriptors[@]}"; do
    mount --mkdir --no-canonicalize --rbind "/proc/self/fd/$descriptor" "${descriptors[$descriptor]}"
    exec {descriptor}<&-
  done
fi
exec setpriv --reuid=65534 --regid=65534 --clear-groups --inh-caps=-all "$@"
