#!/usr/bin/env bash
# Unpacks Debian's user-mode Linux into a directory, and installs nothing: the program `linux`, the
# `xstate.so` to preload, the libraries that this machine lacks in `lib`, and the modules of a replica in `modules`.
# With --bench it adds DRBD's modules, and its tools and fio in `bin`.
set -euo pipefail

[ "$(uname -m)" = x86_64 ] || { echo "User-mode Linux needs an x86-64 machine" >&2; exit 1; }
mkdir -p "${1:?usage: kernel.sh DIRECTORY [--bench]}"
cc -O2 -shared -fPIC -Wl,-z,now -o "$1/xstate.so" "$(dirname "$0")/../../tests/guest/xstate.c"
cd "$1"
rm -rf work linux bin lib modules
mkdir work bin lib modules
trap 'rm -rf work' EXIT

packages=user-mode-linux modules="loop nbd md-mod raid1" programs=
if [ "${2:-}" = --bench ]; then
  packages+=" drbd-utils fio" modules+=" lru_cache drbd" programs="drbdmeta drbdsetup-84 fio"
fi

download() (
  cd work
  libraries=$(apt-get install --simulate --no-install-recommends $packages | awk '/^Inst lib/ { print $2 }')
  apt-get -qq -o APT::Sandbox::User="$(id -un)" download $packages $libraries
)
echo "Unpacking user-mode Linux into $PWD"
as_root=()
[ "$(id -u)" -eq 0 ] || as_root=(sudo)
download 2>/dev/null || { "${as_root[@]}" apt-get -o DPkg::Lock::Timeout=300 update -qq && download; }

for package in work/*.deb; do dpkg-deb --extract "$package" work/root; done
find work/root -name 'lib*.so.*' -exec cp -a {} lib \;
for module in $modules; do cp "$(find work/root -name $module.ko)" modules; done
for program in $programs; do cp "$(find work/root -type f -executable -name $program ! -path '*/etc/*')" bin; done
cp work/root/usr/bin/linux.uml linux
