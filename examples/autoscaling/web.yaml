# A web application that follows its load. Needs python3 on the nodes. demo.sh loads it with wrk.
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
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
        command: [python3, -c]
        args:
        - |
          import hashlib, http.server
          class Web(http.server.BaseHTTPRequestHandler):
              def do_GET(self):
                  body = hashlib.pbkdf2_hmac("sha256", self.path.encode(), b"work", 20000).hex()
                  self.send_response(200)
                  self.send_header("Content-Length", len(body))
                  self.end_headers()
                  self.wfile.write(body.encode())
          http.server.ThreadingHTTPServer(("", 8080), Web).serve_forever()
        resources:
          requests: {cpu: 100m}
          limits: {cpu: 200m}
        readinessProbe:
          tcpSocket: {port: 8080}
          periodSeconds: 1
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  maxReplicas: 3
  metrics:
  - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 50}}}
  behavior:
    scaleDown: {stabilizationWindowSeconds: 10} # short for the demo; the default is 300
