#!/bin/sh
# finish.sh BIN_DIRECTORY: part of a signed release. When an upgrade is finished, it installs the units
# and other files that belong to the program there. It restarts nothing, and can be repeated.
set -eu
umask 022
cd "$(dirname "$0")"

if [ "$1" = /usr/bin ]; then
  dpkg-deb --root-owner-group -Znone --build package pontoon.deb >/dev/null
  DEBIAN_FRONTEND=noninteractive dpkg --force-confdef --force-confold --install pontoon.deb
else
  prefix=${1%/bin}
  cd tarball
  find . -type f | while read -r path; do
    mkdir -p "$prefix/${path%/*}"
    cp "$path" "$prefix/$path.new"
    sync "$prefix/$path.new"
    mv -f "$prefix/$path.new" "$prefix/$path"
    sync "$prefix/${path%/*}"
  done
  sh "$prefix/share/pontoon/setup/postinst" configure
fi
