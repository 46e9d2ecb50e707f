#!/usr/bin/env bash
# portable.sh PROGRAM [LIBRARY...]: fails if the program needs more than glibc 2.34, libgcc_s and these libraries.
set -euo pipefail
program=${1:?usage: portable.sh PROGRAM [LIBRARY...]}
shift
export LC_ALL=C
libraries=$(readelf --dynamic "$program" | sed -n 's/.*(NEEDED).*\[\(.*\)\]/\1/p')
versions=$(readelf --version-info "$program" | sed -n 's/.*Name: \(GLIBC_[^ ]*\).*/\1/p' | sort -u)
code=0
for library in $libraries; do
  if [[ $library != ld-linux* && " libc.so.6 libm.so.6 libgcc_s.so.1 $* " != *" $library "* ]]; then
    echo "$program needs $library" >&2
    code=1
  fi
done
for version in $versions; do
  if ! [[ $version =~ ^GLIBC_2\.([0-9]+) && ${BASH_REMATCH[1]} -le 34 ]]; then
    echo "$program needs $version; build it on Debian 12" >&2
    readelf --wide --dyn-syms "$program" | grep -o "[^ ]*@$version" >&2 || true
    code=1
  fi
done
exit $code
