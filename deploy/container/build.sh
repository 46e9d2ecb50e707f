#!/usr/bin/env bash
# Makes the container image pontoon:VERSION from a built program and Debian's nft, BusyBox
# and root certificates. PONTOON names the program. The default is target/release/pontoon.
set -euo pipefail
cd "$(dirname "$0")"

pontoon=$(realpath "${PONTOON:-../../target/release/pontoon}")
version=$("$pontoon" version --client 2>/dev/null | grep -oE '[0-9]+\.[0-9]+\.[0-9]+' | head -1)
context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
root=$context/root
umask 022

install -D --strip "$pontoon" "$root/usr/local/bin/pontoon"
install entrypoint.sh "$root/usr/local/bin/entrypoint"
install -D -m 644 ../../LICENSE "$root/usr/share/doc/pontoon/copyright"
../notices.py | gzip -9n >"$root/usr/share/doc/pontoon/THIRD-PARTY-NOTICES.gz"
tools=(/usr/sbin/nft)
# The dynamic loader and the libraries go to the paths where the loader looks for them.
libraries=$(ldd "$pontoon" "${tools[@]}" | grep -oE '[[:space:]]/[^ ]+' | sort -u)
for file in "${tools[@]}" /bin/busybox $libraries; do
  install -D "$file" "$root$file"
done
for command in $(/bin/busybox --list | grep -vx busybox); do
  ln -s busybox "$root/bin/$command"
done
# Debian's authorities only, without those that somebody added to this machine.
mkdir -p "$root/etc/ssl/certs"
awk 1 /usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
mkdir -m 1777 "$root/tmp"
mkdir -p "$root/run" "$root/var/log"
ln -s ../run "$root/var/run"
cp Dockerfile "$context"
docker build --quiet --tag "pontoon:$version" --tag pontoon:latest "$context"
