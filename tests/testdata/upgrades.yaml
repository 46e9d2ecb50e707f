# On each node, a pod that serves and that asks the service all the time, by name and by address.
apiVersion: v1
kind: Service
metadata: {name: load}
spec:
  clusterIP: 10.96.0.80
  selector: {app: load}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: load}
spec:
  selector: {matchLabels: {app: load}}
  template:
    metadata: {labels: {app: load}}
    spec:
      containers:
      - name: main
        image: host
        command: [python3, -u, -c]
        args:
        - |
          import http.server, socket, threading, time, urllib.request
          def repeat(name, call):
              while True:
                  try:
                      call()
                      print(f"{name} ok\n", end="")
                  except Exception as error:
                      print(f"{name} failed: {error!r} at {time.strftime('%T')}\n", end="")
                  time.sleep(0.05)
          calls = {
              "request": lambda: urllib.request.urlopen("http://10.96.0.80/", timeout=30).read(),
              "lookup": lambda: socket.gethostbyname("load.default.svc.cluster.local."),
          }
          class Web(http.server.BaseHTTPRequestHandler):
              def do_GET(self):
                  if self.path == "/begin":
                      for call in calls.items():
                          threading.Thread(target=repeat, args=call).start()
                  self.send_response(200)
                  self.end_headers()
                  self.wfile.write(socket.gethostname().encode())
              def log_message(self, *words):
                  pass
          http.server.ThreadingHTTPServer(("", 8080), Web).serve_forever()
        readinessProbe: {httpGet: {port: 8080}, periodSeconds: 1, timeoutSeconds: 30}
      # An agent may take long to start on a busy machine.
      dnsConfig: {options: [{name: attempts, value: "5"}]}
---
# A client scales it. Its pods wait.
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      nodeSelector: {no-node: has-this}
      containers: [{name: main, image: host, command: ["true"]}]
