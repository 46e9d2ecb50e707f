# Like many charts, it asks for port 80. The Service on a free port shows when the nodes have seen both.
apiVersion: apps/v1
kind: Deployment
metadata: {name: hub}
spec:
  selector: {matchLabels: {app: hub}}
  template:
    metadata: {labels: {app: hub}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: hub
        image: example.test/argocd:1
        command: [sh, -c, echo newcomer >/tmp/index.html; exec busybox httpd -f -p 8080 -h /tmp]
---
apiVersion: v1
kind: Service
metadata: {name: http}
spec: {type: LoadBalancer, selector: {app: hub}, ports: [{port: 80, targetPort: 8080}]}
---
apiVersion: v1
kind: Service
metadata: {name: free-port}
spec: {type: LoadBalancer, selector: {app: hub}, ports: [{port: 8080}]}
