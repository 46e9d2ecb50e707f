# One pod behind three types of services, an Ingress with mistakes, and a Gateway.
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Pod
  metadata: {name: web, labels: {app: web}}
  spec:
    terminationGracePeriodSeconds: 1
    volumes: [{name: data, emptyDir: {}}]
    containers:
    - name: web
      image: host
      command: [sh, -c, "echo hello >/data/index.html; exec busybox httpd -f -p 8080 -h /data"]
      volumeMounts: [{name: data, mountPath: /data}]
- apiVersion: v1
  kind: Service
  metadata: {name: headless}
  spec: {clusterIP: None, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}
- {apiVersion: v1, kind: Service, metadata: {name: manual}, spec: {ports: [{port: 80}]}}
- {apiVersion: v1, kind: Service, metadata: {name: both}, spec: {clusterIP: None, ports: [{port: 80}]}}
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {name: web, annotations: {nginx.ingress.kubernetes.io/limit-rate: "5"}}
  spec:
    rules: [{host: ingress.test}]
    defaultBackend: {service: {name: late, port: {number: 8080}}}
- apiVersion: gateway.networking.k8s.io/v1
  kind: Gateway
  metadata: {name: web}
  spec:
    gatewayClassName: pontoon
    listeners: [{name: http, port: 80, protocol: HTTP}, {name: udp, port: 5000, protocol: UDP}]
- apiVersion: gateway.networking.k8s.io/v1
  kind: ListenerSet
  metadata: {name: more}
  spec: {parentRef: {name: web}, listeners: [{name: tcp, port: 5000, protocol: TCP}]}
- apiVersion: gateway.networking.k8s.io/v1
  kind: TCPRoute
  metadata: {name: web}
  spec:
    parentRefs: [{kind: ListenerSet, name: more}]
    rules: [{backendRefs: [{name: headless, port: 80}]}]
- apiVersion: gateway.networking.k8s.io/v1
  kind: HTTPRoute
  metadata: {name: web}
  spec:
    parentRefs: [{name: web}]
    rules:
    - matches: [{queryParams: [{name: to, value: headless}]}]
      backendRefs: [{name: headless, port: 80}]
    - matches: [{queryParams: [{name: to, value: manual}]}]
      backendRefs: [{name: manual, port: 80}]
    - matches: [{queryParams: [{name: to, value: both}]}]
      backendRefs: [{name: both, port: 80}]
