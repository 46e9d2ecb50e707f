# The steps of a demo. $pontoon is the program.

say() { printf '\n\033[1m== %s\033[0m\n' "$*"; }
run() { printf '\033[2m$ pontoon %s\033[0m\n' "$*"; "$pontoon" "$@"; }
fail() { echo "demo: $*" >&2; exit 1; }

# await WHAT COMMAND...: repeats the command until it succeeds, for a minute at most.
await() {
  local deadline=$((SECONDS + 60))
  until "${@:2}" 2>/dev/null; do
    [ $SECONDS -lt $deadline ] || fail "$1: not within a minute"
    sleep 0.1
  done
}
