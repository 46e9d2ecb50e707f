# Two hosts with HTTPS at one address, a canary, and a policy. demo.sh runs it on three nodes.
apiVersion: v1
kind: ConfigMap
metadata: {name: address-pools, namespace: kube-system}
data: {default: 192.168.77.200-192.168.77.210}
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: site}
spec:
  gatewayClassName: pontoon
  addresses: [{value: 192.168.77.200}]
  listeners:
  - {name: http, port: 80, protocol: HTTP}
  - {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: to-https}
spec:
  parentRefs: [{name: site, sectionName: http}]
  rules:
  - filters: [{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 301}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: www}
spec:
  parentRefs: [{name: site, sectionName: https}]
  hostnames: [www.site.test]
  rules:
  - backendRefs:
    - {name: stable, port: 80, weight: 9}
    - {name: canary, port: 80, weight: 1}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: chat}
spec:
  parentRefs: [{name: site, sectionName: https}]
  hostnames: [chat.site.test]
  rules:
  - backendRefs: [{name: stable, port: 80}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: only-from-the-gateway}
spec:
  podSelector: {matchLabels: {app: site}}
  ingress:
  - from:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
      podSelector: {matchLabels: {app.kubernetes.io/name: pontoon-gateway}}
