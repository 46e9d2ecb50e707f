#!/bin/bash
set -eu
if [[ $1 = apache2* && ! -e wp-config.php ]]; then
  # Debian's tree has links to other packages, and some of those are absent.
  (cd /usr/share/wordpress && find -L . -type f ! -name wp-config.php -exec cp --parents -t /var/www/html {} +)
  cp /usr/src/wp-config.php .
  chown -R www-data: .
fi
exec "$@"
