# PostgreSQL on two nodes. A commit returns when both have it on their disks. See README.md.
apiVersion: v1
kind: Secret
metadata: {name: db}
stringData: {password: change-me}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: db}
data:
  primary: db-0
  start.sh: |
    set -e
    if [ ! -d "$PGDATA" ]; then
      # The directory gets its name only when it is complete.
      busybox rm -rf /data/new
      if [ "$POD" = "$(cat /config/primary)" ]; then
        echo "$PGPASSWORD" >/tmp/password
        initdb -D /data/new --pwfile /tmp/password --auth scram-sha-256 --encoding UTF8 --locale C
        rm /tmp/password
        printf 'host %s all all scram-sha-256\n' all replication >>/data/new/pg_hba.conf
        echo "synchronous_standby_names = '*'" >>/data/new/postgresql.conf
      else
        until pg_basebackup -h db -D /data/new --checkpoint fast --write-recovery-conf; do busybox sleep 1; done
      fi
      busybox mv /data/new "$PGDATA"
      busybox sync /data
    fi
    exec postgres -c listen_addresses='*' -c unix_socket_directories=/tmp -c jit=off -c wal_keep_size=256MB
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {statefulset.kubernetes.io/pod-name: db-0}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: db}}}
      containers:
      - name: postgres
        image: example.test/shop/db:1
        imagePullPolicy: Never
        command: [sh, /config/start.sh]
        env:
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: db, key: password}}}
        - {name: PGDATA, value: /data/postgres}
        - {name: PGHOST, value: /tmp}
        - {name: PGDATABASE, value: postgres}
        - {name: PGCONNECT_TIMEOUT, value: "5"}
        volumeMounts: [{name: data, mountPath: /data}, {name: config, mountPath: /config}]
        readinessProbe: {exec: {command: [pg_isready]}, periodSeconds: 1, timeoutSeconds: 5}
      volumes: [{name: config, configMap: {name: db}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 2Gi}}
