#!/bin/bash
set -eu
[ "$1" != minio ] || shift
MINIO_UPDATE=off exec minio "$@"
