# A pool of one address, and a service with a pod on each node that says whom it sees.
apiVersion: v1
kind: ConfigMap
metadata: {name: address-pools, namespace: kube-system}
data: {default: 192.168.78.200, edge: "192.168.78.210, fd78::210"}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  healthCheckNodePort: 30099
  allocateLoadBalancerNodePorts: false
  loadBalancerSourceRanges: [192.168.78.100/32]
  selector: {app: web}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
            - matchExpressions: [{key: idle, operator: DoesNotExist}]
      containers:
      - name: main
        image: host
        env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
        command: [python3, -c]
        args:
        - |
          import http.server
          class Web(http.server.BaseHTTPRequestHandler):
              def do_GET(self):
                  self.send_response(200)
                  self.end_headers()
                  self.wfile.write(("$(NODE) " + self.client_address[0]).encode())
          http.server.ThreadingHTTPServer(("", 8080), Web).serve_forever()
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1, failureThreshold: 30}
