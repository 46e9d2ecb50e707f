# nginx, an API in Python and PostgreSQL, on the nodes with the labels shop=web, shop=api and shop=db.
# `make images` builds the images. Label three nodes shop=web, shop=api and shop=db, load each
# target/images/TIER.tar with `pontoon image load`, apply this file, and run `curl --data tea http://NODE:30080/orders`.
apiVersion: v1
kind: Secret
metadata: {name: shop}
stringData: {password: change-me}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec:
  selector: {shop: db}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db}
spec:
  selector: {matchLabels: {shop: db}}
  template:
    metadata: {labels: {shop: db}}
    spec:
      runtimeClassName: process
      nodeSelector: {shop: db}
      containers:
      - name: db
        image: example.test/shop/db:1
        imagePullPolicy: Never
        env: [{name: PGPASSWORD, valueFrom: {secretKeyRef: {name: shop, key: password}}}]
        resources: {limits: {memory: 512Mi}}
        volumeMounts: [{name: data, mountPath: /data}]
        readinessProbe: {exec: {command: [pg_isready, -h, 127.0.0.1, -d, postgres]}, periodSeconds: 2, timeoutSeconds: 5}
      # The orders end with the pod.
      volumes: [{name: data, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: api}
spec:
  selector: {shop: api}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: api}
spec:
  selector: {matchLabels: {shop: api}}
  template:
    metadata: {labels: {shop: api}}
    spec:
      runtimeClassName: process
      nodeSelector: {shop: api}
      containers:
      - name: api
        image: example.test/shop/api:1
        imagePullPolicy: Never
        env:
        - {name: PGHOST, value: db}
        - {name: PGDATABASE, value: postgres}
        - {name: PGPASSWORD, valueFrom: {secretKeyRef: {name: shop, key: password}}}
        securityContext: {readOnlyRootFilesystem: true, runAsNonRoot: true, capabilities: {drop: [ALL]}}
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {shop: web}
  type: NodePort
  ports: [{port: 80, nodePort: 30080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {shop: web}}
  template:
    metadata: {labels: {shop: web}}
    spec:
      runtimeClassName: process
      nodeSelector: {shop: web}
      containers:
      - name: web
        image: example.test/shop/web:1
        imagePullPolicy: Never
        readinessProbe: {httpGet: {port: 80}, periodSeconds: 1}
