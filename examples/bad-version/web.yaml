# A version that fails is tried on one pod, and takes itself back. Needs python3 on the nodes.
#
#   pontoon apply -f examples/bad-version --wait
#   pontoon set env deploy/web VERSION=bad
#   pontoon rollout status deploy/web     # the canary crashes, and v1 stays
#   pontoon set env deploy/web VERSION=v2
#   pontoon rollout status deploy/web     # the canary stays healthy, and v2 goes to all pods
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations:
    rollout.pontoon/canary: "1"
    rollout.pontoon/healthy-for: 20s
    rollout.pontoon/auto-rollback: "true"
spec:
  replicas: 3
  selector:
    matchLabels: {app: web}
  template:
    metadata:
      labels: {app: web}
    spec:
      terminationGracePeriodSeconds: 3
      containers:
      - name: web
        image: host
        command: [python3, -u, -c]
        args:
        - |
          import http.server, os, threading
          version = os.environ["VERSION"]
          class Web(http.server.BaseHTTPRequestHandler):
              def do_GET(self):
                  self.send_response(200)
                  self.end_headers()
                  self.wfile.write(version.encode())
          # The bad version passes its first probes, so a plain rolling update would go on.
          if version == "bad":
              threading.Timer(3, os._exit, [1]).start()
          http.server.ThreadingHTTPServer(("", 8080), Web).serve_forever()
        env:
        - {name: VERSION, value: v1}
        readinessProbe:
          httpGet: {port: 8080}
          periodSeconds: 1
          timeoutSeconds: 3
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
