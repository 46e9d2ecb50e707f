#!/usr/bin/env bash
# database.sh IMAGE DIRECTORY: splits the image of examples/shop's database for drills.py. Needs root.
# Under emulation, loading that image and initdb take minutes. So image.tar is nearly empty, and its /usr, with a
# fresh database, is the directory `usr` of the machines.
set -euo pipefail
[ $# -eq 2 ] || { echo "usage: database.sh IMAGE DIRECTORY" >&2; exit 2; }
here=$(cd "$(dirname "$0")" && pwd)
image=$(realpath "$1")
mkdir -p "$2"
cd "$2"
rm -rf work usr image.tar
mkdir -p work/{layout,whole/dev,small/usr}

tar -xf "$image" -C work/layout
tar -xf "$(find work/layout/blobs -type f -size +1M)" -C work/whole
install -m 666 /dev/null work/whole/dev/null
install -d -o 1000 work/whole/usr/database
LC_ALL=C chroot --userspec=1000:1000 work/whole /usr/local/bin/initdb --pgdata /usr/database \
  --no-sync --data-checksums --auth trust --locale C --wal-segsize 4 >/dev/null
echo 'host all all all trust' >>work/whole/usr/database/pg_hba.conf
cc -O2 -static -o work/whole/usr/local/bin/ticker "$here/ticker.c"
mv work/whole/usr .

cp -a work/whole/{etc,tmp,bin,lib,lib64} work/small
"$here/../../examples/pack.sh" work/small example.test/shop/db:1 \
  '{"User": "1000", "Env": ["PATH=/usr/local/bin:/usr/bin"], "StopSignal": "SIGINT"}' >work/image.tar
mv work/image.tar .
rm -rf work
