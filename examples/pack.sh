#!/usr/bin/env bash
# pack.sh DIRECTORY NAME CONFIG >ARCHIVE: makes an image of a directory, in the form of `docker save`.
# CONFIG is JSON, such as {"Cmd": ["/bin/app"]}.
set -euo pipefail

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
tar --create --directory "$1" --owner 0 --group 0 --numeric-owner --mode go+rX --file "$work/layer.tar" .
cat >"$work/config.json" <<END
{"os": "linux", "architecture": "$(dpkg --print-architecture)", "config": $3,
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$work/layer.tar" | cut -d ' ' -f 1)"]}}
END
echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$2\"], \"Layers\": [\"layer.tar\"]}]" >"$work/manifest.json"
tar --create --directory "$work" manifest.json config.json layer.tar
