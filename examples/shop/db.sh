# Starts PostgreSQL, and makes its database first if the volume has none.
set -e
export PGDATA=/data/postgres
if [ ! -d $PGDATA ]; then
  echo "$PGPASSWORD" >/tmp/password
  initdb --pwfile /tmp/password --auth scram-sha-256 --encoding UTF8 --locale C
  rm /tmp/password
  echo 'host all all all scram-sha-256' >>$PGDATA/pg_hba.conf
fi
exec postgres -c listen_addresses='*' -c unix_socket_directories=/tmp -c jit=off
