# Starts `pontoon dev` for a demo in $here, and removes it at the end. $PONTOON is the program.

pontoon="$(realpath "${PONTOON:-pontoon}")"
data="$(mktemp -d "${TMPDIR:-/tmp}/pontoon-demo.XXXXXX")"
export KUBECONFIG="$data/admin.kubeconfig"

source "$here/../steps.sh"

cleanup() {
  code=$?
  if [ -n "${dev:-}" ] && kill -0 "$dev" 2>/dev/null; then
    kill -INT "$dev"
    wait "$dev" || [ "$code" -ne 0 ] || code=1
  fi
  [ "$code" -eq 0 ] || { echo "demo failed; the cluster said:" >&2; tail -n 40 "$data/dev.log" >&2; }
  # Without root, files of other users of containers need the second form.
  rm -rf "$data" 2>/dev/null || "$pontoon" unshare rm -rf "$data"
  exit "$code"
}
trap cleanup EXIT

say "A cluster in one process"
# It uses its own networks, because another cluster may run on this machine as root.
"$pontoon" dev --data-dir "$data" --listen 127.0.0.1:0 --pod-cidr 10.245.0.0/16 --service-cidr 10.97.0.0/16 >"$data/dev.log" 2>&1 &
dev=$!
timeout 60 bash -c "until [ -s '$KUBECONFIG' ] && '$pontoon' get nodes >/dev/null 2>&1; do kill -0 $dev || exit 1; sleep 0.1; done" \
  || fail "the cluster did not come up"
