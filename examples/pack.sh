#!/usr/bin/env bash
# pack.sh DIRECTORY NAME CONFIG >ARCHIVE: makes an image of a directory, as an OCI layout.
# CONFIG is JSON, such as {"Cmd": ["/bin/app"]}.
set -euo pipefail

root="$(realpath "$1")"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir -p blobs/sha256
oci=application/vnd.oci.image

# store TYPE: keeps the file "new" as a blob. Sets $digest, and $blob to the fields that describe it.
store() {
  digest="sha256:$(sha256sum new | cut -d ' ' -f 1)"
  blob="\"mediaType\": \"$oci.$1\", \"digest\": \"$digest\", \"size\": $(stat -c %s new)"
  mv new "blobs/${digest/://}"
}

tar --create --file new --directory "$root" --owner 0 --group 0 --numeric-owner --mode go+rX .
store layer.v1.tar
layer="$blob"
cat >new <<END
{"os": "linux", "architecture": "$(dpkg --print-architecture)", "config": $3,
 "rootfs": {"type": "layers", "diff_ids": ["$digest"]}}
END
store config.v1+json
cat >new <<END
{"schemaVersion": 2, "mediaType": "$oci.manifest.v1+json", "config": {$blob}, "layers": [{$layer}]}
END
store manifest.v1+json
cat >index.json <<END
{"schemaVersion": 2, "manifests": [{$blob, "annotations": {"io.containerd.image.name": "$2"}}]}
END
echo '{"imageLayoutVersion": "1.0.0"}' >oci-layout
tar --create oci-layout index.json blobs
