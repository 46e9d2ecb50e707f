#!/bin/sh
# Stands in for `scp root@ADDRESS:PATH FILE`. $DISKS has a link to the files of each simulated machine.
set -eu
source=${1#root@}
cp "$DISKS/${source%%:*}${source#*:}" "$2"
