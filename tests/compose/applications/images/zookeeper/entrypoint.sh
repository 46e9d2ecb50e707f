#!/bin/bash
set -eu
if [[ $1 = zkServer.sh && $UID = 0 ]]; then
  chown -R zookeeper /data /datalog /logs
  exec gosu zookeeper "$0" "$@"
fi
[ -e /conf/zoo.cfg ] ||
  printf '%s\n' dataDir=/data dataLogDir=/datalog tickTime=2000 initLimit=5 syncLimit=2 $ZOO_SERVERS >/conf/zoo.cfg
[ -e /data/myid ] || echo "$ZOO_MY_ID" >/data/myid
exec "$@"
