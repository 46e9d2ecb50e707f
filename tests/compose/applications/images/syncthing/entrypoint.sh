#!/bin/bash
set -eu
[ "$UID" = 0 ] || exec "$@"
chown "$PUID:$PGID" "$HOME"
exec gosu "$PUID:$PGID" env HOME="$HOME" "$@"
