#!/usr/bin/env bash
# seeds.sh DIRECTORY: writes valid inputs for each reader to DIRECTORY/READER. The property tests and
# the fuzz targets change them.
set -euo pipefail
mkdir -p "$1"/{layer,archive,manifest,hosts}
out=$(realpath "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
umask 022
pack() { tar --create --sort=name --mtime=@1600000000 --owner=1:1 --group=2:2 --blocking-factor=1 "$@"; }
pax=(--format=pax --pax-option=delete=atime,delete=ctime,exthdr.name=pax)
sum() { sha256sum <"$1" | cut -c-64; }

mkdir -p files/etc files/srv
echo text >files/etc/file
echo long >"files/etc/$(printf 'name%.0s' {1..30})"
ln files/etc/file files/hard
ln -s ../.. files/up
ln -s /etc files/absolute
mkfifo files/pipe
touch files/etc/.wh.gone files/srv/.wh..wh..opq
echo data | dd of=files/sparse bs=1 seek=100000 status=none
pack --format=gnu --sparse -C files . >"$out/layer/gnu"
for version in 0.0 0.1 1.0; do
  pack "${pax[@]}" --sparse --sparse-version=$version -C files sparse >"$out/layer/sparse-$version"
done
pack "${pax[@]}" --pax-option=SCHILY.xattr.user.note:=text -C files etc/file up >"$out/layer/pax"
# Files on paths through links, and without their directories.
pack --format=ustar -C files --transform='s,^etc/,up/absolute/,' up absolute etc/file srv/.wh..wh..opq >"$out/layer/links"

mkdir -p docker oci/blobs/sha256
case $(uname -m) in x86_64) arch=amd64 ;; aarch64) arch=arm64 ;; *) arch=$(uname -m) ;; esac
platform="\"os\":\"linux\",\"architecture\":\"$arch\""
cp "$out/layer/links" docker/layer.tar
gzip -n <docker/layer.tar >layer.gz
cat >docker/config.json <<END
{$platform,"rootfs":{"type":"layers","diff_ids":["sha256:$(sum docker/layer.tar)"]},
 "config":{"User":"1:2","Env":["A=b"],"Entrypoint":null,"Cmd":["sh"],"WorkingDir":"/","StopSignal":"SIGINT"}}
END
echo '[{"Config":"config.json","RepoTags":["app:1"],"Layers":["layer.tar"]}]' >docker/manifest.json
blob() {
  cp "$2" "oci/blobs/sha256/$(sum "$2")"
  echo "\"mediaType\":\"application/vnd.oci.image.$1\",\"digest\":\"sha256:$(sum "$2")\",\"size\":$(stat -c %s "$2")"
}
cat >manifest.json <<END
{"schemaVersion":2,"config":{$(blob config.v1+json docker/config.json)},"layers":[{$(blob layer.v1.tar+gzip layer.gz)}]}
END
cat >oci/index.json <<END
{"schemaVersion":2,"manifests":[{$(blob manifest.v1+json manifest.json),"platform":{$platform},
 "annotations":{"io.containerd.image.name":"example.test/app:1"}}]}
END
pack --format=ustar -C docker . >"$out/archive/docker"
pack --format=ustar -C oci . >"$out/archive/oci"
gzip -n <"$out/archive/oci" >"$out/archive/oci-gzip"
cp oci/index.json "$out/manifest/index"
{ cat manifest.json; printf '\0'; cat docker/config.json; } >"$out/manifest/image"

cat >"$out/hosts/mirrors" <<'END'
server = "https://registry.example.test:5000"
ca = "ca.pem"
dial_timeout = "1m2.5s"
[host."http://mirror.example.test/v2/path"]
capabilities = ["pull", "resolve"]
client = [["a.pem", "a.key"], "b.pem"]
skip_verify = true
override_path = true
[host."http://mirror.example.test/v2/path".header]
x-one = "1"
x-two = ["1", "2"]
END
