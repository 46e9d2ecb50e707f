# Patroni keeps its lock, its configuration and its synchronous standby in annotations of Endpoints.
# Their Services have selectors, as in some charts, so the cluster writes the same objects.
# It also copies each Service's labels, by which Patroni finds them.
apiVersion: v1
kind: Service
metadata: {name: db, labels: {app: patroni, cluster-name: db}}
spec: {selector: {app: patroni, role: master}, ports: [{name: postgresql, port: 5432}]}
---
apiVersion: v1
kind: Service
metadata: {name: db-config, labels: {app: patroni, cluster-name: db}}
spec: {clusterIP: None, selector: {app: patroni}, ports: [{name: patroni, port: 8008}]}
---
apiVersion: v1
kind: Service
metadata: {name: db-sync, labels: {app: patroni, cluster-name: db}}
spec: {clusterIP: None, selector: {app: patroni}, ports: [{name: patroni, port: 8008}]}
---
apiVersion: v1
kind: Service
metadata: {name: db-replica}
spec: {selector: {app: patroni, role: replica}, ports: [{name: postgresql, port: 5432}]}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: patroni}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: patroni}
rules:
- {apiGroups: [""], resources: [endpoints], verbs: [get, list, watch, create, update, patch, delete]}
- {apiGroups: [""], resources: [pods], verbs: [get, list, watch, update, patch]}
- {apiGroups: [""], resources: [services], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: patroni}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: patroni}
subjects: [{kind: ServiceAccount, name: patroni}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: patroni}
data:
  patroni.yaml: |
    scope: db
    kubernetes:
      use_endpoints: true
      labels: {app: patroni}
      ports: [{name: postgresql, port: 5432}]
    restapi: {listen: "0.0.0.0:8008"}
    bootstrap:
      # With asynchronous replication, Patroni itself may lose acknowledged rows.
      dcs: {synchronous_mode: true, loop_wait: 3, postgresql: {use_pg_rewind: true}}
      initdb: [data-checksums, no-sync]
      pg_hba: [host all all all scram-sha-256, host replication all all scram-sha-256]
    postgresql:
      listen: 0.0.0.0:5432
      data_dir: /data/postgresql
      pgpass: /tmp/pgpass
      authentication:
        superuser: {username: postgres, password: test}
        replication: {username: standby, password: test}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  replicas: 2
  serviceName: db-config
  # Both members race for the lock.
  podManagementPolicy: Parallel
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
  selector: {matchLabels: {app: patroni}}
  template:
    metadata: {labels: {app: patroni, cluster-name: db}}
    spec:
      serviceAccountName: patroni
      securityContext: {fsGroup: 999, fsGroupChangePolicy: OnRootMismatch}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: patroni}}}
      containers:
      - name: patroni
        image: example.test/patroni:1
        # PostgreSQL refuses a directory to which fsGroup has given write access.
        command: [sh, -c, "[ ! -e /data/postgresql ] || chmod 700 /data/postgresql; exec patroni /etc/patroni/patroni.yaml"]
        env:
        - {name: PATRONI_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: PATRONI_KUBERNETES_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
        - {name: PATRONI_KUBERNETES_POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: PATRONI_POSTGRESQL_CONNECT_ADDRESS, value: "$(PATRONI_KUBERNETES_POD_IP):5432"}
        - {name: PATRONI_RESTAPI_CONNECT_ADDRESS, value: "$(PATRONI_KUBERNETES_POD_IP):8008"}
        readinessProbe: {httpGet: {path: /readiness, port: 8008}, periodSeconds: 3, timeoutSeconds: 10}
        volumeMounts: [{name: data, mountPath: /data}, {name: settings, mountPath: /etc/patroni}]
      volumes: [{name: settings, configMap: {name: patroni}}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 512Mi}}}
---
# It inserts rows through the primary's Service, and logs the id of each that was acknowledged.
apiVersion: apps/v1
kind: Deployment
metadata: {name: client}
spec:
  selector: {matchLabels: {app: client}}
  template:
    metadata: {labels: {app: client}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: client
        image: example.test/patroni:1
        command:
        - sh
        - -c
        - |
          while sleep 0.5; do
            read -r id </proc/sys/kernel/random/uuid
            timeout 20 psql -qh db -c "INSERT INTO orders VALUES ('$id')" && echo "acknowledged $id"
          done
        env: [{name: PGPASSWORD, value: test}, {name: PGCONNECT_TIMEOUT, value: "10"}]
