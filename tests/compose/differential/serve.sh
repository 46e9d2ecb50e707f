#!/bin/sh
# serve [CASE/SERVICE]: the program of all cases. It answers HTTP on port 8000, and reports each start
# and end to the journal. It first runs $ON_START. With $EXIT it is a task with that exit code.
journal=$1
report() { [ -z "$journal" ] || wget -qO/dev/null "http://@JOURNAL@/cgi-bin/report?$journal=$1"; }

eval "$ON_START"
if [ -n "$EXIT" ]; then
  report ran
  exit "$EXIT"
fi
trap 'report crash; exit ${CRASH_EXIT:-1}' USR1
for signal in TERM QUIT HUP; do
  trap "eval \"\$ON_STOP\"; report $signal; exit 0" $signal
done
WHO=${journal#*/} httpd -f -p "${PORT:-8000}" -h /www &
report start
wait
