#!/usr/bin/env bash
# order.sh PROGRAM COMMAND...: COMMAND builds PROGRAM. Then a server runs under callgrind, and COMMAND
# links the program again, with the functions that ran next to each other (ADR 58).
# ORDER=no only runs COMMAND.
set -euo pipefail
program=$(realpath -m "${1:?usage: order.sh PROGRAM COMMAND...}")
shift
[ "${ORDER:-}" != no ] || exec "$@"

# The build script passes it to the linker. It is kept, so an unchanged program is not linked again.
export PONTOON_SYMBOL_ORDER=$program.order
mkdir -p "${program%/*}"
[ -e "$PONTOON_SYMBOL_ORDER" ] || : >"$PONTOON_SYMBOL_ORDER"
"$@"
if [ "$(sha256sum <"$program")" = "$(cat "$program.ordered" 2>/dev/null)" ]; then
  exit
fi
if ! readelf --string-dump=.comment "$program" | grep 'Linker: LLD' >/dev/null; then
  echo "The functions stay unordered, because the linker is not LLD." >&2
  exit
fi

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
echo "Tracing a server, to order the functions of $program"
# Without the builder's settings, proxies and kubeconfig.
env -i PATH="$PATH" HOME="$scratch" "${0%/*}/trace.sh" "$program" "$scratch" || {
  echo "The trace failed. With ORDER=no, the program is built without it and needs more memory." >&2
  exit 1
}
# The most called first. Valgrind's manual has the format, under "Callgrind Format Specification".
awk '/^cfn=/ { callee = substr($0, 5) } /^calls=/ { calls[callee] += substr($1, 7) }
  END { for (name in calls) if (name !~ /^0x| /) printf "%.0f %s\n", calls[name], name }' "$scratch/trace" |
  LC_ALL=C sort -k1,1nr -k2 | cut -d' ' -f2 >"$PONTOON_SYMBOL_ORDER"
"$@"
sha256sum <"$program" >"$program.ordered"
