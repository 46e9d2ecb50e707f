# The application that a guide's reader already runs: a web server with a local volume.
apiVersion: v1
kind: Namespace
metadata: {name: "@NAMESPACE@"}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: "@NAMESPACE@"}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 100Mi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: "@NAMESPACE@"}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      affinity:
        nodeAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            preference: {matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: ["@NODE@"]}]}
      containers:
      - name: web
        image: example/shop:1
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: "@NAMESPACE@"}
spec:
  selector: {app: web}
  ports: [{port: 80}]
