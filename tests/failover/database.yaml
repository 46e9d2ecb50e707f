# The image and /usr are those of database.sh.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels: {pod-security.kubernetes.io/enforce: privileged}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: shop}
spec:
  storageClassName: pontoon-replicated
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1G}}
---
apiVersion: v1
kind: Service
metadata: {name: db, namespace: shop}
spec:
  type: NodePort
  selector: {app: db}
  ports: [{port: 5432, nodePort: 30432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data}}
        - {name: usr, hostPath: {path: /mnt/shared}}
      containers:
        - name: db
          image: example.test/shop/db:1
          env: [{name: PGDATA, value: /data/postgres}]
          command:
            - sh
            - -ec
            - |
              if [ ! -d $PGDATA ]; then
                rm -rf /data/new
                busybox cp -a /usr/database /data/new
                busybox sync
                busybox mv /data/new $PGDATA
              fi
              exec postgres -c listen_addresses='*' -c unix_socket_directories=/tmp -c jit=off -c recovery_init_sync_method=syncfs
          resources: {limits: {memory: 400Mi}}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: usr, mountPath: /usr, readOnly: true}
