#!/bin/sh
# Builds the other files of this directory from Debian's packages node-xterm and esbuild.
# Debian's own bundle, in libjs-xterm, is a stub.
set -eu
cd "$(dirname "$0")"
lib=/usr/share/nodejs/xterm/lib
if ! [ -d $lib ] || ! command -v esbuild >/dev/null; then
  echo "Install the packages node-xterm and esbuild" >&2
  exit 1
fi
version=$(dpkg-query --show --showformat='${Version}' node-xterm)
banner="/* xterm.js from Debian's node-xterm $version, MIT licence. Made by \`make xterm\`. */"
esbuild --bundle --minify --format=esm --log-level=error --banner:js="$banner" --outfile=xterm.js <<END
export { Terminal } from "$lib/public/Terminal.js";
export { fit } from "$lib/addons/fit/fit.js";
END
esbuild $lib/xterm.css --minify --legal-comments=inline --log-level=error --banner:css="$banner" --outfile=xterm.css
cp /usr/share/doc/node-xterm/copyright LICENSE
