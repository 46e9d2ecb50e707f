#!/bin/bash
set -eu
if [[ $1 = apache2* ]]; then
  # The official image also gives up after 15 seconds, and relies on its restart policy.
  until true 2>/dev/null <>"/dev/tcp/$POSTFIXADMIN_DB_HOST/3306"; do
    [ "$SECONDS" -lt 15 ]
    sleep 1
  done
  gosu www-data php /usr/share/postfixadmin/public/upgrade.php
fi
exec "$@"
