#!/usr/bin/env bash
# sign.sh SECRET_KEY PACKAGE: makes the file for `pontoon cluster upgrade` from a Debian package of
# pack.sh and the tarball beside it. docs/reference/releases.md describes the format.
set -euo pipefail
umask 022
[ $# -eq 2 ] || { echo "usage: sign.sh SECRET_KEY pontoon_VERSION_ARCH.deb" >&2; exit 2; }
key=$1 package=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

version=$(dpkg-deb --field "$package" Pontoon-Build)
[ -n "$version" ] || { echo "$package is of a version that has no updater" >&2; exit 1; }
arch=$(dpkg-deb --field "$package" Architecture)
name=$(dirname "$package")/pontoon_${version%+*}_linux_$arch

mkdir "$work"/{bin,tarball}
dpkg-deb --raw-extract "$package" "$work/package"
tar --extract --file "$name.tar.gz" --directory "$work/tarball" --exclude ./bin/pontoon
# tar stores the program once, under the name that it meets first.
ln "$work/package/usr/bin/pontoon" "$work/bin/pontoon"
cp "$(dirname "$0")/finish.sh" "$work"
tar --create --gzip --sort=name --owner=0 --group=0 --numeric-owner --directory "$work" \
  --file "$work/archive" bin finish.sh package tarball

printf '{"format":"pontoon-release-1","version":"%s","architecture":"%s","size":%d,"digest":"%s"}\n' \
  "$version" "$arch" "$(wc -c <"$work/archive")" "$(sha256sum <"$work/archive" | cut -d ' ' -f 1)" >"$work/manifest"
minisign -S -s "$key" -m "$work/manifest" -t "pontoon $version $arch"
cat "$work"/{manifest,manifest.minisig,archive} >"$name.release"
echo "Signed $name.release"
