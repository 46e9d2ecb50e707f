# A template of what a site has in git. Its page has its version, its greeting, and the first version that had the PVC.
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {GREETING: $greeting}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, annotations: $annotations}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web, version: $version}}
    spec:
      terminationGracePeriodSeconds: 1
      securityContext: {fsGroup: 999}
      containers:
      - name: web
        image: example.test/argocd:1
        command:
        - sh
        - -ec
        - |
          [ -e /data/first ] || echo $version >/data/first
          echo $version $$GREETING `cat /data/first` >/tmp/index.html
          exec $command
        envFrom: [{configMapRef: {name: web}}]
        ports: [{containerPort: 8080}]
        volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec:
  rules:
  - host: $name.example.test
    http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
---
apiVersion: batch/v1
kind: Job
metadata: {name: hook, annotations: {argocd.argoproj.io/hook: PostSync}}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: hook
        image: example.test/argocd:1
        command: [sh, -c, echo $version $$GREETING]
        envFrom: [{configMapRef: {name: web}}]
