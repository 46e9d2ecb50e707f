# What the stories of storage share.
pontoon="$(realpath "${PONTOON:-pontoon}")"
source "$here/../../../examples/steps.sh"
source "$here/../../../examples/machines.sh"

# claim NAME CLASS [MODE] [VOLUME]
claim() {
  "$pontoon" apply -f - <<END
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: $1}
spec: {storageClassName: $2, volumeMode: ${3:-Filesystem}, ${4:+volumeName: $4,} accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}
END
}

# pod NAME NODE SOURCE [USE]: a pod with the volume v, by default at /data. $placement
# replaces its selector.
pod() {
  local use='volumeMounts: [{name: v, mountPath: /data}]' selector="nodeSelector: {kubernetes.io/hostname: node-$2}"
  "$pontoon" apply -f - <<END
apiVersion: v1
kind: Pod
metadata: {name: $1}
spec:
  ${placement:-$selector}
  terminationGracePeriodSeconds: 1
  securityContext: {fsGroup: 4321}
  volumes: [{name: v, $3}]
  containers: [{name: main, image: host, command: [sleep, infinity], ${4:-$use}}]
END
}

of() { echo "persistentVolumeClaim: {claimName: $1}"; }
ready() { run wait --for=condition=Ready "${@/#/pod/}" --timeout=120s; note_groups; }
field() { "$pontoon" get "$1" -o "jsonpath={$2}"; }
grow() {
  run patch pvc "$1" -p '{"spec": {"resources": {"requests": {"storage": "64Mi"}}}}'
  run wait '--for=jsonpath={.status.capacity.storage}=64Mi' "pvc/$1" --timeout=120s
}

# prints TEXT COMMAND...
prints() {
  local found
  found="$("${@:2}")" && [ "$found" = "$1" ] || { echo "${*:2}: expected '$1', found '$found'" >&2; return 1; }
}

# says PATTERN WORDS...: what the program prints has the pattern, whatever its exit code.
says() { grep -q "$1" <("$pontoon" "${@:2}" 2>&1); }

restart_agent() {
  on "$1" sh -c 'pid=$(cat "$0"); kill $pid; while [ -e /proc/$pid ]; do sleep 0.05; done' "$data/node-$1.pid"
  start_agent "$1"
}

has_event() { grep -q "$2" <("$pontoon" get events --field-selector "involvedObject.name=$1" -o 'jsonpath={.items[*].message}'); }
# told OBJECT PATTERN
told() { await "an event of $1 says '$2'" has_event "$@"; }
