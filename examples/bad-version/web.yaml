# A version that fails is tried on one pod, and takes itself back. Needs python3 on the nodes.
# demo.sh shows it under load.
#
#   pontoon apply -f examples/bad-version --wait
#   pontoon set env deploy/web VERSION=bad
#   pontoon rollout status deploy/web     # the canary fails, and v1 stays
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
          import http.server, os
          version = os.environ["VERSION"]
          class Web(http.server.BaseHTTPRequestHandler):
              probes = 0
              def do_GET(self):
                  Web.probes += self.path == "/ready"
                  # The bad version passes its first probes, so a plain rolling update would go on.
                  self.send_response(500 if version == "bad" and Web.probes > 4 else 200)
                  self.end_headers()
                  self.wfile.write(version.encode())
          http.server.ThreadingHTTPServer(("", 8080), Web).serve_forever()
        env:
        - {name: VERSION, value: v1}
        readinessProbe:
          httpGet: {port: 8080, path: /ready}
          periodSeconds: 1
          timeoutSeconds: 3
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
