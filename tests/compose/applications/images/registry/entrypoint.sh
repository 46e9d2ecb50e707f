#!/bin/bash
set -eu
[[ $1 != *.yml ]] || set -- docker-registry serve "$@"
exec "$@"
