# The database of the guestbook: Debian's redis-server, run from the node (`image: host`).
apiVersion: v1
kind: Service
metadata:
  name: redis
  labels: {app: redis}
spec:
  selector: {app: redis}
  ports:
  - name: redis
    port: 6379
    targetPort: redis
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: redis
  labels: {app: redis}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: redis}
  template:
    metadata:
      labels: {app: redis}
    spec:
      containers:
      - name: redis
        image: host
        command: [redis-server]
        args: [--port, "6379", --bind, 0.0.0.0, --protected-mode, "no", --save, "", --dir, /tmp]
        ports:
        - {name: redis, containerPort: 6379}
        readinessProbe:
          exec: {command: [redis-cli, ping]}
          periodSeconds: 1
          timeoutSeconds: 3
        livenessProbe:
          tcpSocket: {port: redis}
          periodSeconds: 5
        resources:
          requests: {cpu: 50m, memory: 32Mi}
          limits: {memory: 128Mi}
