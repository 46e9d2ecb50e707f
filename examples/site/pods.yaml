# The ConfigMap `site` holds web.py. Needs python3 on the nodes.
apiVersion: apps/v1
kind: Deployment
metadata: {name: stable}
spec:
  replicas: 3
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels: {app: site, track: stable}
  template:
    metadata:
      labels: {app: site, track: stable}
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector: {matchLabels: {track: stable}}
      volumes: [{name: program, configMap: {name: site}}]
      containers:
      - name: web
        image: host
        command: [python3, /site/web.py]
        env: [{name: VERSION, value: v1}]
        volumeMounts: [{name: program, mountPath: /site}]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
---
apiVersion: v1
kind: Service
metadata: {name: stable}
spec:
  selector: {app: site, track: stable}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: canary}
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels: {app: site, track: canary}
  template:
    metadata:
      labels: {app: site, track: canary}
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector: {matchLabels: {track: canary}}
      volumes: [{name: program, configMap: {name: site}}]
      containers:
      - name: web
        image: host
        command: [python3, /site/web.py]
        env: [{name: VERSION, value: canary}]
        volumeMounts: [{name: program, mountPath: /site}]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
---
apiVersion: v1
kind: Service
metadata: {name: canary}
spec:
  selector: {app: site, track: canary}
  ports: [{port: 80, targetPort: 8080}]
