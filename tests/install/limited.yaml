apiVersion: v1
kind: Pod
metadata:
  name: RUNTIME
spec:
  runtimeClassName: RUNTIME
  containers:
    - name: web
      image: hello:1
      command: [httpd, -f, -p, "8080"]
      resources:
        limits: {cpu: 500m, memory: 64Mi}
