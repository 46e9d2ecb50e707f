- scene: a service gets an address and defaults for its port, policies and family
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        selector: {app: web}
    code: 201
    answer:
      kind: Service
      apiVersion: v1
      metadata: {name: web, namespace: '{ns}', uid: '*', resourceVersion: '*', creationTimestamp: '*'}
      spec:
        ports:
        - {protocol: TCP, port: 80, targetPort: 80}
        selector: {app: web}
        clusterIP: '*'
        clusterIPs: ['*']
        type: ClusterIP
        sessionAffinity: None
        ipFamilies: [IPv4]
        ipFamilyPolicy: SingleStack
        internalTrafficPolicy: Cluster
      status:
        loadBalancer: {}
  - GET: /api/v1/namespaces/{ns}/services
    keep: [items.*.metadata.name, items.*.spec.type]
    code: 200
    answer:
      items.*.metadata.name: [web]
      items.*.spec.type: [ClusterIP]
- scene: an address belongs to one service until that is deleted
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
    save: {ip: spec.clusterIP}
    keep: [kind]
    code: 201
    answer: {kind: Service}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: second}
      spec:
        ports:
        - {port: 80}
        clusterIP: '{ip}'
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.clusterIPs}
  - DELETE: /api/v1/namespaces/{ns}/services/web
    keep: [kind]
    code: 200
    answer: {kind: Service}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: second}
      spec:
        ports:
        - {port: 80}
        clusterIP: '{ip}'
    keep: [kind]
    code: 201
    answer: {kind: Service}
  - GET: /api/v1/namespaces/{ns}/services/second
    until: {spec.clusterIP: '{ip}', spec.clusterIPs.0: '{ip}'}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: second}
- scene: the address of a service stays as it is
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
    save: {ip: spec.clusterIP}
    keep: [kind]
    code: 201
    answer: {kind: Service}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec: {clusterIP: 10.96.3.3}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.clusterIPs[0]'}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec: {clusterIP: null, clusterIPs: null}
    keep: [kind]
    code: 200
    answer: {kind: Service}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec:
        clusterIP: None
        clusterIPs: [None]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.clusterIPs[0]'}
  - GET: /api/v1/namespaces/{ns}/services/web
    until: {spec.clusterIP: '{ip}'}
    keep: [kind]
    code: 200
    answer: {kind: Service}
- scene: a service replaced by one without address and node port keeps both
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {name: http, port: 80, nodePort: 30017}
        type: NodePort
    save: {ip: spec.clusterIP}
    keep: [spec.ports.*.nodePort]
    code: 201
    answer:
      spec.ports.*.nodePort: [30017]
  - PUT: /api/v1/namespaces/{ns}/services/web
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {name: http, port: 8080}
        - {name: admin, port: 9000}
        type: NodePort
    keep: [spec.ports.0.port, spec.ports.0.nodePort, spec.ports.1.port]
    code: 200
    answer: {spec.ports.0.port: 8080, spec.ports.0.nodePort: 30017, spec.ports.1.port: 9000}
  - GET: /api/v1/namespaces/{ns}/services/web
    until: {spec.clusterIP: '{ip}', spec.ports.1.nodePort: '*'}
    keep: [kind]
    code: 200
    answer: {kind: Service}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/services/web'}
- scene: a node port outside the range or on a plain service is refused
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80, nodePort: 8080}
        type: NodePort
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ports[0].nodePort'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80, nodePort: 30029}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: 'spec.ports[0].nodePort'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {name: a, port: 80, nodePort: 30029}
        - {name: b, port: 81, nodePort: 30029}
        type: NodePort
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ports[1].nodePort'}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/services/web'}
- scene: several ports need names, and no port is named or numbered twice
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        - {port: 81}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.ports[0].name'}
    - {reason: FieldValueRequired, field: 'spec.ports[1].name'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {name: a, port: 80}
        - {name: a, port: 81}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueDuplicate, field: 'spec.ports[1].name'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {name: a, port: 80}
        - {name: b, port: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueDuplicate, field: 'spec.ports[1]'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 0}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ports[0].port'}
    - {reason: FieldValueInvalid, field: 'spec.ports[0].targetPort'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80, targetPort: 70000}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ports[0].targetPort'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80, targetPort: Web}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ports[0].targetPort'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80, protocol: HTTP}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: 'spec.ports[0].protocol'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {name: a, port: 80, targetPort: http, appProtocol: kubernetes.io/h2c}
        - {name: b, port: 80, protocol: UDP}
    keep: [spec.ports]
    code: 201
    answer:
      spec.ports:
      - {name: a, protocol: TCP, appProtocol: kubernetes.io/h2c, port: 80, targetPort: http}
      - {name: b, protocol: UDP, port: 80, targetPort: 80}
- scene: names of services are DNS labels
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: Web}
      spec:
        ports:
        - {port: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.name}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web.site}
      spec:
        ports:
        - {port: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.name}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web-}
      spec:
        ports:
        - {port: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.name}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}
      spec:
        ports:
        - {port: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.name}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}
      spec:
        ports:
        - {port: 80}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa}
- scene: a load balancer writes its address into the status and holds the service until it is cleaned up
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        type: LoadBalancer
    keep: [spec, status]
    code: 201
    answer:
      spec:
        ports:
        - {protocol: TCP, port: 80, targetPort: 80, nodePort: '*'}
        clusterIP: '*'
        clusterIPs: ['*']
        type: LoadBalancer
        sessionAffinity: None
        externalTrafficPolicy: Cluster
        ipFamilies: [IPv4]
        ipFamilyPolicy: SingleStack
        allocateLoadBalancerNodePorts: true
        internalTrafficPolicy: Cluster
      status:
        loadBalancer: {}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      metadata:
        finalizers: [service.kubernetes.io/load-balancer-cleanup]
    keep: [metadata.finalizers]
    code: 200
    answer:
      metadata.finalizers: [service.kubernetes.io/load-balancer-cleanup]
  - PATCH: /api/v1/namespaces/{ns}/services/web/status
    body:
      status:
        loadBalancer:
          ingress:
          - {ip: 192.0.2.10}
    keep: [status]
    code: 200
    answer:
      status:
        loadBalancer:
          ingress:
          - {ip: 192.0.2.10, ipMode: VIP}
  - DELETE: /api/v1/namespaces/{ns}/services/web
    keep: [metadata.finalizers]
    code: 200
    answer:
      metadata.finalizers: [service.kubernetes.io/load-balancer-cleanup]
  - GET: /api/v1/namespaces/{ns}/services/web
    until: {metadata.deletionTimestamp: '*'}
    keep: [status]
    code: 200
    answer:
      status:
        loadBalancer:
          ingress:
          - {ip: 192.0.2.10, ipMode: VIP}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      metadata: {finalizers: null}
    keep: [kind]
    code: 200
    answer: {kind: Service}
  - GET: /api/v1/namespaces/{ns}/services/web
    until: {code: 404}
    code: 404
    reason: NotFound
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/services/web'}
- scene: the status of a load balancer holds addresses or names of the right form
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        type: LoadBalancer
        allocateLoadBalancerNodePorts: false
    keep: [kind]
    code: 201
    answer: {kind: Service}
  - PATCH: /api/v1/namespaces/{ns}/services/web/status
    body:
      status:
        loadBalancer:
          ingress:
          - {hostname: lb.example.com}
          - ip: 192.0.2.10
            ipMode: Proxy
            ports:
            - {port: 80, protocol: TCP}
    keep: [status]
    code: 200
    answer:
      status:
        loadBalancer:
          ingress:
          - {hostname: lb.example.com}
          - ip: 192.0.2.10
            ipMode: Proxy
            ports:
            - {port: 80, protocol: TCP}
  - PATCH: /api/v1/namespaces/{ns}/services/web/status
    body:
      status:
        loadBalancer:
          ingress:
          - {ip: here}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'status.loadBalancer.ingress[0].ip'}
  - PATCH: /api/v1/namespaces/{ns}/services/web/status
    body:
      status:
        loadBalancer:
          ingress:
          - {hostname: 192.0.2.10}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'status.loadBalancer.ingress[0].hostname'}
  - PATCH: /api/v1/namespaces/{ns}/services/web/status
    body:
      status:
        loadBalancer:
          ingress:
          - {ip: 192.0.2.10, ipMode: Other}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: 'status.loadBalancer.ingress[0].ipMode'}
  - PATCH: /api/v1/namespaces/{ns}/services/web/status
    type: strategic
    body:
      status:
        conditions:
        - {type: Ready, status: 'True', reason: Made, message: '', lastTransitionTime: '2026-01-01T00:00:00Z'}
    keep: [status.conditions]
    code: 200
    answer:
      status.conditions:
      - {type: Ready, status: 'True', lastTransitionTime: '*', reason: Made, message: ''}
- scene: a load balancer can do without node ports
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        type: LoadBalancer
        allocateLoadBalancerNodePorts: false
    keep: [spec.allocateLoadBalancerNodePorts]
    code: 201
    answer: {spec.allocateLoadBalancerNodePorts: false}
  - GET: /api/v1/namespaces/{ns}/services/web
    until: {spec.ports.0.nodePort: null}
    keep: [kind]
    code: 200
    answer: {kind: Service}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec: {allocateLoadBalancerNodePorts: true}
    keep: [spec.allocateLoadBalancerNodePorts]
    code: 200
    answer: {spec.allocateLoadBalancerNodePorts: true}
  - GET: /api/v1/namespaces/{ns}/services/web
    until: {spec.ports.0.nodePort: '*'}
    keep: [kind]
    code: 200
    answer: {kind: Service}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: plain}
      spec:
        ports:
        - {port: 80}
        allocateLoadBalancerNodePorts: false
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.allocateLoadBalancerNodePorts}
- scene: a load balancer may limit who reaches it, by ranges of addresses
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        type: LoadBalancer
        loadBalancerSourceRanges: [192.0.2.0/24, 10.0.0.0/8]
    keep: [spec.loadBalancerSourceRanges]
    code: 201
    answer:
      spec.loadBalancerSourceRanges: [192.0.2.0/24, 10.0.0.0/8]
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec:
        loadBalancerSourceRanges: [192.0.2.1]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.LoadBalancerSourceRanges[0]'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: plain}
      spec:
        ports:
        - {port: 80}
        loadBalancerSourceRanges: [192.0.2.0/24]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.LoadBalancerSourceRanges}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: out}
      spec:
        ports:
        - {port: 80}
        externalIPs: [192.0.2.7]
    keep: [spec.externalIPs]
    code: 201
    answer:
      spec.externalIPs: [192.0.2.7]
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: bad}
      spec:
        ports:
        - {port: 80}
        externalIPs: [outside]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.externalIPs[0]'}
- scene: an external name has no address and needs a name
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec: {type: ExternalName, externalName: db.example.com}
    code: 201
    answer:
      kind: Service
      apiVersion: v1
      metadata: {name: web, namespace: '{ns}', uid: '*', resourceVersion: '*', creationTimestamp: '*'}
      spec: {type: ExternalName, sessionAffinity: None, externalName: db.example.com}
      status:
        loadBalancer: {}
  - GET: /api/v1/namespaces/{ns}/services/web
    until: {spec.clusterIP: null, spec.ipFamilies: null}
    keep: [kind]
    code: 200
    answer: {kind: Service}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: nameless}
      spec: {type: ExternalName}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec.externalName}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: bad}
      spec: {type: ExternalName, externalName: not a name}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.externalName}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: both}
      spec: {type: ExternalName, externalName: db.example.com, clusterIP: 10.96.3.3}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.clusterIPs}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: plain}
      spec:
        ports:
        - {port: 80}
        externalName: db.example.com
    keep: [spec.type]
    code: 201
    answer: {spec.type: ClusterIP}
- scene: a load balancer turned plain loses what only a load balancer has
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        type: LoadBalancer
        externalTrafficPolicy: Local
        allocateLoadBalancerNodePorts: true
    keep: [spec]
    code: 201
    answer:
      spec:
        ports:
        - {protocol: TCP, port: 80, targetPort: 80, nodePort: '*'}
        clusterIP: '*'
        clusterIPs: ['*']
        type: LoadBalancer
        sessionAffinity: None
        externalTrafficPolicy: Local
        healthCheckNodePort: '*'
        ipFamilies: [IPv4]
        ipFamilyPolicy: SingleStack
        allocateLoadBalancerNodePorts: true
        internalTrafficPolicy: Cluster
  - GET: /api/v1/namespaces/{ns}/services/web
    until: {spec.healthCheckNodePort: '*'}
    keep: [kind]
    code: 200
    answer: {kind: Service}
  - PATCH: /api/v1/namespaces/{ns}/services/web/status
    body:
      status:
        loadBalancer:
          ingress:
          - {ip: 192.0.2.10}
    keep: [status]
    code: 200
    answer:
      status:
        loadBalancer:
          ingress:
          - {ip: 192.0.2.10, ipMode: VIP}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec: {type: ClusterIP}
    keep: [spec]
    code: 200
    answer:
      spec:
        ports:
        - {protocol: TCP, port: 80, targetPort: 80}
        clusterIP: '*'
        clusterIPs: ['*']
        type: ClusterIP
        sessionAffinity: None
        ipFamilies: [IPv4]
        ipFamilyPolicy: SingleStack
        internalTrafficPolicy: Cluster
  - GET: /api/v1/namespaces/{ns}/services/web
    until: {spec.healthCheckNodePort: null, spec.allocateLoadBalancerNodePorts: null, spec.externalTrafficPolicy: null, spec.ports.0.nodePort: null}
    keep: [status]
    code: 200
    answer:
      status:
        loadBalancer: {}
- scene: sessions stick to a client for three hours unless told otherwise
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        sessionAffinity: ClientIP
    keep: [spec.sessionAffinity, spec.sessionAffinityConfig]
    code: 201
    answer:
      spec.sessionAffinity: ClientIP
      spec.sessionAffinityConfig:
        clientIP: {timeoutSeconds: 10800}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec:
        sessionAffinityConfig:
          clientIP: {timeoutSeconds: 90000}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.sessionAffinityConfig.clientIP.timeoutSeconds}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec: {sessionAffinity: None}
    keep: [spec.sessionAffinity]
    code: 200
    answer: {spec.sessionAffinity: None}
  - GET: /api/v1/namespaces/{ns}/services/web
    until: {spec.sessionAffinityConfig: null}
    keep: [kind]
    code: 200
    answer: {kind: Service}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec:
        sessionAffinityConfig:
          clientIP: {timeoutSeconds: 60}
    keep: [spec.sessionAffinity]
    code: 200
    answer: {spec.sessionAffinity: None}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: cookie}
      spec:
        ports:
        - {port: 80}
        sessionAffinity: Cookie
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: spec.sessionAffinity}
- scene: local traffic to a load balancer gets a port for health checks
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        type: LoadBalancer
        externalTrafficPolicy: Local
        healthCheckNodePort: 30041
    keep: [spec.externalTrafficPolicy, spec.internalTrafficPolicy, spec.healthCheckNodePort]
    code: 201
    answer: {spec.externalTrafficPolicy: Local, spec.internalTrafficPolicy: Cluster, spec.healthCheckNodePort: 30041}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec: {healthCheckNodePort: 30043}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.healthCheckNodePort}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec: {externalTrafficPolicy: Cluster}
    keep: [spec.externalTrafficPolicy]
    code: 200
    answer: {spec.externalTrafficPolicy: Cluster}
  - GET: /api/v1/namespaces/{ns}/services/web
    until: {spec.healthCheckNodePort: null}
    keep: [kind]
    code: 200
    answer: {kind: Service}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: port}
      spec:
        ports:
        - {port: 80}
        type: NodePort
        externalTrafficPolicy: Local
    keep: [spec.externalTrafficPolicy]
    code: 201
    answer: {spec.externalTrafficPolicy: Local}
  - GET: /api/v1/namespaces/{ns}/services/port
    until: {spec.healthCheckNodePort: null}
    keep: [kind]
    code: 200
    answer: {kind: Service}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/services/web'}
- scene: on a cluster with one address family a service may prefer two but not require them
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        ipFamilyPolicy: PreferDualStack
    keep: [spec.ipFamilyPolicy, spec.ipFamilies]
    code: 201
    answer:
      spec.ipFamilyPolicy: PreferDualStack
      spec.ipFamilies: [IPv4]
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: a}
      spec:
        ports:
        - {port: 80}
        ipFamilyPolicy: RequireDualStack
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.ipFamilyPolicy}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: a}
      spec:
        ports:
        - {port: 80}
        ipFamilies: [IPv6]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ipFamilies[0]'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: a}
      spec:
        ports:
        - {port: 80}
        ipFamilies: [IPv4, IPv4]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueDuplicate, field: 'spec.ipFamilies[1]'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: a}
      spec:
        ports:
        - {port: 80}
        ipFamilyPolicy: SingleStack
        ipFamilies: [IPv4, IPv6]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.ipFamilyPolicy}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec:
        ipFamilies: [IPv6]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.clusterIPs[0]'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: free}
      spec:
        ports:
        - {port: 80}
        clusterIP: None
        ipFamilyPolicy: PreferDualStack
    keep: [spec.ipFamilyPolicy, spec.ipFamilies]
    code: 201
    answer:
      spec.ipFamilyPolicy: PreferDualStack
      spec.ipFamilies: [IPv4, IPv6]
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: both}
      spec:
        ports:
        - {port: 80}
        clusterIP: None
        ipFamilyPolicy: RequireDualStack
    keep: [spec.ipFamilyPolicy, spec.ipFamilies]
    code: 201
    answer:
      spec.ipFamilyPolicy: RequireDualStack
      spec.ipFamilies: [IPv4, IPv6]
- scene: a pod that is not ready is listed as such until it is
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-node'
        labels: {kubernetes.io/hostname: '{ns}-node'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '4', memory: 8Gi, pods: '20'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        selector: {app: web}
    keep: [kind]
    code: 201
    answer: {kind: Service}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: web-1
        labels: {app: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeName: '{ns}-node'
        tolerations:
        - {operator: Exists}
        containers:
        - {name: main, image: app}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - PATCH: /api/v1/namespaces/{ns}/pods/web-1/status
    body:
      status:
        phase: Running
        podIP: 10.1.0.1
        podIPs:
        - {ip: 10.1.0.1}
        conditions:
        - {type: Ready, status: 'False'}
    keep: [status.podIP]
    code: 200
    answer: {status.podIP: 10.1.0.1}
  - GET: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices?labelSelector=kubernetes.io/service-name=web
    until: {items.0.endpoints.0.conditions.ready: false}
    keep: [items.0.endpoints.*.conditions]
    code: 200
    answer:
      items.0.endpoints.*.conditions:
      - {ready: false, serving: false, terminating: false}
  - GET: /api/v1/namespaces/{ns}/endpoints/web
    until: {subsets.0.notReadyAddresses.0.ip: 10.1.0.1}
    keep: [subsets.0.ports]
    code: 200
    answer:
      subsets.0.ports:
      - {port: 80, protocol: TCP}
  - PATCH: /api/v1/namespaces/{ns}/pods/web-1/status
    body:
      status:
        phase: Running
        podIP: 10.1.0.1
        podIPs:
        - {ip: 10.1.0.1}
        conditions:
        - {type: Ready, status: 'True'}
    keep: [status.podIP]
    code: 200
    answer: {status.podIP: 10.1.0.1}
  - GET: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices?labelSelector=kubernetes.io/service-name=web
    until: {items.0.endpoints.0.conditions.ready: true}
    keep: [items.0.endpoints.*.conditions]
    code: 200
    answer:
      items.0.endpoints.*.conditions:
      - {ready: true, serving: true, terminating: false}
  - GET: /api/v1/namespaces/{ns}/endpoints/web
    until: {subsets.0.addresses.0.ip: 10.1.0.1, subsets.0.notReadyAddresses: null}
    keep: [subsets.0.ports]
    code: 200
    answer:
      subsets.0.ports:
      - {port: 80, protocol: TCP}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods/web-1'}
  - {DELETE: '/api/v1/nodes/{ns}-node'}
- scene: a service may publish pods that are not ready
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-node'
        labels: {kubernetes.io/hostname: '{ns}-node'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '4', memory: 8Gi, pods: '20'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        selector: {app: web}
        publishNotReadyAddresses: true
        clusterIP: None
    keep: [kind]
    code: 201
    answer: {kind: Service}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: web-1
        labels: {app: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeName: '{ns}-node'
        tolerations:
        - {operator: Exists}
        containers:
        - {name: main, image: app}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - PATCH: /api/v1/namespaces/{ns}/pods/web-1/status
    body:
      status:
        phase: Running
        podIP: 10.1.0.1
        podIPs:
        - {ip: 10.1.0.1}
        conditions:
        - {type: Ready, status: 'False'}
    keep: [status.podIP]
    code: 200
    answer: {status.podIP: 10.1.0.1}
  - GET: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices?labelSelector=kubernetes.io/service-name=web
    until: {items.0.endpoints.0.conditions.ready: true}
    keep: [items.0.endpoints.*.conditions, items.0.metadata.labels]
    code: 200
    answer:
      items.0.endpoints.*.conditions:
      - {ready: true, serving: false, terminating: false}
      items.0.metadata.labels: {endpointslice.kubernetes.io/managed-by: endpointslice-controller.k8s.io, kubernetes.io/service-name: web, service.kubernetes.io/headless: ''}
  - GET: /api/v1/namespaces/{ns}/endpoints/web
    until: {subsets.0.addresses.0.ip: 10.1.0.1}
    keep: [metadata.labels]
    code: 200
    answer:
      metadata.labels: {endpoints.kubernetes.io/managed-by: endpoint-controller, service.kubernetes.io/headless: ''}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods/web-1'}
  - {DELETE: '/api/v1/nodes/{ns}-node'}
- scene: a pod that has finished is no endpoint
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-node'
        labels: {kubernetes.io/hostname: '{ns}-node'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '4', memory: 8Gi, pods: '20'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        selector: {app: web}
    keep: [kind]
    code: 201
    answer: {kind: Service}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: web-1
        labels: {app: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeName: '{ns}-node'
        tolerations:
        - {operator: Exists}
        containers:
        - {name: main, image: app}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - PATCH: /api/v1/namespaces/{ns}/pods/web-1/status
    body:
      status:
        phase: Running
        podIP: 10.1.0.1
        podIPs:
        - {ip: 10.1.0.1}
        conditions:
        - {type: Ready, status: 'True'}
    keep: [status.podIP]
    code: 200
    answer: {status.podIP: 10.1.0.1}
  - GET: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices?labelSelector=kubernetes.io/service-name=web
    until: {items.0.endpoints.0.conditions.ready: true}
    keep: [kind]
    code: 200
    answer: {kind: EndpointSliceList}
  - PATCH: /api/v1/namespaces/{ns}/pods/web-1/status
    body:
      status:
        phase: Succeeded
        podIP: 10.1.0.1
        podIPs:
        - {ip: 10.1.0.1}
        conditions:
        - {type: Ready, status: 'False'}
    keep: [status.podIP]
    code: 200
    answer: {status.podIP: 10.1.0.1}
  - GET: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices?labelSelector=kubernetes.io/service-name=web
    until: {items.0.endpoints.0: null}
    keep: [kind]
    code: 200
    answer: {kind: EndpointSliceList}
  - GET: /api/v1/namespaces/{ns}/endpoints/web
    until: {subsets: null}
    keep: [kind]
    code: 200
    answer: {kind: Endpoints}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods/web-1'}
  - {DELETE: '/api/v1/nodes/{ns}-node'}
- scene: a named target port leads to the number that the pod gives it
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-node'
        labels: {kubernetes.io/hostname: '{ns}-node'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '4', memory: 8Gi, pods: '20'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {name: http, port: 80, targetPort: web, appProtocol: http}
        - {name: missing, port: 81, targetPort: none}
        selector: {app: web}
    keep: [kind]
    code: 201
    answer: {kind: Service}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: web-1
        labels: {app: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeName: '{ns}-node'
        tolerations:
        - {operator: Exists}
        containers:
        - name: main
          image: app
          ports:
          - {name: web, containerPort: 8080}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - PATCH: /api/v1/namespaces/{ns}/pods/web-1/status
    body:
      status:
        phase: Running
        podIP: 10.1.0.1
        podIPs:
        - {ip: 10.1.0.1}
        conditions:
        - {type: Ready, status: 'True'}
    keep: [status.podIP]
    code: 200
    answer: {status.podIP: 10.1.0.1}
  - GET: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices?labelSelector=kubernetes.io/service-name=web
    until: {items.0.endpoints.0.conditions.ready: true}
    keep: [items.0.ports]
    code: 200
    answer:
      items.0.ports:
      - {name: http, protocol: TCP, port: 8080, appProtocol: http}
  - GET: /api/v1/namespaces/{ns}/endpoints/web
    until: {subsets.0.addresses.0.ip: 10.1.0.1}
    keep: [subsets.0.ports]
    code: 200
    answer:
      subsets.0.ports:
      - {name: http, port: 8080, protocol: TCP, appProtocol: http}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods/web-1'}
  - {DELETE: '/api/v1/nodes/{ns}-node'}
- scene: a pod with a host name under its headless service is an endpoint with that name
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-node'
        labels: {kubernetes.io/hostname: '{ns}-node'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '4', memory: 8Gi, pods: '20'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        selector: {app: web}
        clusterIP: None
    keep: [kind]
    code: 201
    answer: {kind: Service}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: web-1
        labels: {app: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeName: '{ns}-node'
        tolerations:
        - {operator: Exists}
        containers:
        - {name: main, image: app}
        hostname: first
        subdomain: web
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - PATCH: /api/v1/namespaces/{ns}/pods/web-1/status
    body:
      status:
        phase: Running
        podIP: 10.1.0.1
        podIPs:
        - {ip: 10.1.0.1}
        conditions:
        - {type: Ready, status: 'True'}
    keep: [status.podIP]
    code: 200
    answer: {status.podIP: 10.1.0.1}
  - GET: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices?labelSelector=kubernetes.io/service-name=web
    until: {items.0.endpoints.0.conditions.ready: true}
    keep: [items.0.endpoints.*.hostname]
    code: 200
    answer:
      items.0.endpoints.*.hostname: [first]
  - GET: /api/v1/namespaces/{ns}/endpoints/web
    until: {subsets.0.addresses.0.ip: 10.1.0.1}
    keep: [subsets.0.addresses.0.hostname]
    code: 200
    answer: {subsets.0.addresses.0.hostname: first}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods/web-1'}
  - {DELETE: '/api/v1/nodes/{ns}-node'}
- scene: a service whose selector matches nothing has an empty slice and empty endpoints, which go with it
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {port: 80}
        selector: {app: none}
    keep: [kind]
    code: 201
    answer: {kind: Service}
  - GET: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices?labelSelector=kubernetes.io/service-name=web
    until: {items.0.metadata.generateName: web-, items.0.endpoints.0: null}
    keep: [items.0.addressType]
    code: 200
    answer: {items.0.addressType: IPv4}
  - GET: /api/v1/namespaces/{ns}/endpoints/web
    until: {metadata.name: web, subsets: null}
    keep: [kind]
    code: 200
    answer: {kind: Endpoints}
  - DELETE: /api/v1/namespaces/{ns}/services/web
    keep: [kind]
    code: 200
    answer: {kind: Service}
  - GET: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices?labelSelector=kubernetes.io/service-name=web
    until: {items.0: null}
    keep: [kind]
    code: 200
    answer: {kind: EndpointSliceList}
  - GET: /api/v1/namespaces/{ns}/endpoints/web
    until: {code: 404}
    code: 404
    reason: NotFound
- scene: endpoints with the label that says so are not mirrored, nor those without a service
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {name: db, port: 5432}
    keep: [kind]
    code: 201
    answer: {kind: Service}
  - POST: /api/v1/namespaces/{ns}/endpoints
    body:
      apiVersion: v1
      kind: Endpoints
      metadata:
        name: web
        labels: {endpointslice.kubernetes.io/skip-mirror: 'true'}
      subsets:
      - addresses:
        - {ip: 192.0.2.7}
        notReadyAddresses:
        - {ip: 192.0.2.8}
        ports:
        - {name: db, port: 5432}
    keep: [subsets]
    code: 201
    answer:
      subsets:
      - addresses:
        - {ip: 192.0.2.7}
        notReadyAddresses:
        - {ip: 192.0.2.8}
        ports:
        - {name: db, port: 5432, protocol: TCP}
  - POST: /api/v1/namespaces/{ns}/endpoints
    body:
      apiVersion: v1
      kind: Endpoints
      metadata: {name: alone}
      subsets:
      - addresses:
        - {ip: 192.0.2.7}
        notReadyAddresses:
        - {ip: 192.0.2.8}
        ports:
        - {name: db, port: 5432}
    keep: [kind]
    code: 201
    answer: {kind: Endpoints}
  - GET: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices
    until: {items.0: null}
    hold: 1.5
    keep: [kind]
    code: 200
    answer: {kind: EndpointSliceList}
- scene: an endpoint slice has one type of address, and ports that are TCP by default
  steps:
  - POST: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices
    body:
      apiVersion: discovery.k8s.io/v1
      kind: EndpointSlice
      metadata:
        name: web-own
        labels: {kubernetes.io/service-name: web}
      addressType: IPv4
      endpoints:
      - addresses: [192.0.2.7]
      ports:
      - {port: 80}
    code: 201
    answer:
      kind: EndpointSlice
      apiVersion: discovery.k8s.io/v1
      metadata:
        name: web-own
        namespace: '{ns}'
        uid: '*'
        resourceVersion: '*'
        generation: 1
        creationTimestamp: '*'
        labels: {kubernetes.io/service-name: web}
      addressType: IPv4
      endpoints:
      - addresses: [192.0.2.7]
        conditions: {}
      ports:
      - {name: '', protocol: TCP, port: 80}
  - PATCH: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices/web-own
    body: {addressType: IPv6}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: addressType}
  - PATCH: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices/web-own
    body:
      endpoints:
      - addresses: ['2001:db8::1']
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'endpoints[0].addresses'}
  - PATCH: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices/web-own
    body:
      endpoints:
      - addresses: []
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'endpoints[0].addresses'}
  - PATCH: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices/web-own
    body:
      ports:
      - {name: a, port: 80}
      - {name: a, port: 81}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueDuplicate, field: 'ports[1].name'}
  - POST: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices
    body:
      apiVersion: discovery.k8s.io/v1
      kind: EndpointSlice
      metadata: {name: web-two}
      endpoints: []
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: addressType}
  - GET: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices/web-own
    keep: [endpoints, ports]
    code: 200
    answer:
      endpoints:
      - addresses: [192.0.2.7]
        conditions: {}
      ports:
      - {name: '', protocol: TCP, port: 80}
- scene: the service of the API is always there
  steps:
  - GET: /api/v1/namespaces/default/services/kubernetes
    keep: [metadata.labels, spec.type, spec.sessionAffinity, spec.ports.*.name, spec.ports.*.port, spec.ports.*.protocol, spec.ipFamilyPolicy]
    code: 200
    answer:
      metadata.labels: {component: apiserver, provider: kubernetes}
      spec.type: ClusterIP
      spec.sessionAffinity: None
      spec.ports.*.name: [https]
      spec.ports.*.port: [443]
      spec.ports.*.protocol: [TCP]
      spec.ipFamilyPolicy: SingleStack
  - GET: /api/v1/namespaces/default/services/kubernetes
    until: {spec.selector: null, spec.clusterIP: '*'}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: kubernetes}
- scene: a lease lasts a positive time, and its times have microseconds
  steps:
  - POST: /apis/coordination.k8s.io/v1/namespaces/{ns}/leases
    body:
      apiVersion: coordination.k8s.io/v1
      kind: Lease
      metadata: {name: leader}
      spec: {holderIdentity: one, leaseDurationSeconds: 0, acquireTime: '2026-01-01T10:00:00.000000Z', renewTime: '2026-01-01T10:00:00.000000Z', leaseTransitions: 0}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.leaseDurationSeconds}
  - POST: /apis/coordination.k8s.io/v1/namespaces/{ns}/leases
    body:
      apiVersion: coordination.k8s.io/v1
      kind: Lease
      metadata: {name: leader}
      spec: {holderIdentity: one, leaseDurationSeconds: 15, acquireTime: '2026-01-01T10:00:00.000000Z', renewTime: '2026-01-01T10:00:00.000000Z', leaseTransitions: -1}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.leaseTransitions}
  - POST: /apis/coordination.k8s.io/v1/namespaces/{ns}/leases
    body:
      apiVersion: coordination.k8s.io/v1
      kind: Lease
      metadata: {name: leader}
      spec: {holderIdentity: one, leaseDurationSeconds: 15, acquireTime: '2026-01-01T10:00:00.000000Z', renewTime: yesterday, leaseTransitions: 0}
    code: 400
    reason: BadRequest
  - POST: /apis/coordination.k8s.io/v1/namespaces/{ns}/leases
    body:
      apiVersion: coordination.k8s.io/v1
      kind: Lease
      metadata: {name: leader}
      spec: {holderIdentity: one, leaseDurationSeconds: 15, acquireTime: '2026-01-01T10:00:00.000000Z', renewTime: '2026-01-01T10:00:00Z', leaseTransitions: 0}
    keep: [spec.renewTime]
    code: 400
    reason: BadRequest
- scene: a repeated event counts, in either group
  steps:
  - POST: /api/v1/namespaces/{ns}/events
    body:
      apiVersion: v1
      kind: Event
      metadata: {name: web.1}
      involvedObject: {apiVersion: v1, kind: Pod, namespace: '{ns}', name: web}
      reason: Pulled
      message: image is here
      type: Normal
      source: {component: kubelet, host: n1}
      firstTimestamp: '2026-01-01T10:00:00Z'
      lastTimestamp: '2026-01-01T10:00:00Z'
      count: 1
    keep: [count]
    code: 201
    answer: {count: 1}
  - PATCH: /api/v1/namespaces/{ns}/events/web.1
    type: strategic
    body: {count: 2, lastTimestamp: '2026-01-01T10:05:00Z', message: image is still here}
    keep: [count, message]
    code: 200
    answer: {count: 2, message: image is still here}
  - POST: /apis/events.k8s.io/v1/namespaces/{ns}/events
    body:
      apiVersion: events.k8s.io/v1
      kind: Event
      metadata: {name: web.2}
      regarding: {apiVersion: v1, kind: Pod, namespace: '{ns}', name: web}
      reason: Scheduled
      note: goes to n1
      type: Normal
      action: Binding
      reportingController: example.com/scheduler
      reportingInstance: one
      eventTime: '2026-01-01T10:00:00.000000Z'
    keep: [kind]
    code: 201
    answer: {kind: Event}
  - PATCH: /apis/events.k8s.io/v1/namespaces/{ns}/events/web.2
    type: strategic
    body:
      series: {count: 2, lastObservedTime: '2026-01-01T10:05:00.000000Z'}
    keep: [series]
    code: 200
    answer:
      series: {count: 2, lastObservedTime: '2026-01-01T10:05:00.000000Z'}
  - PATCH: /apis/events.k8s.io/v1/namespaces/{ns}/events/web.2
    type: strategic
    body:
      series: {count: 1, lastObservedTime: '2026-01-01T10:05:00.000000Z'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: series.count}
  - PATCH: /apis/events.k8s.io/v1/namespaces/{ns}/events/web.2
    body: {note: goes to n2}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: message}
- scene: events are found by what they are about and why
  steps:
  - POST: /api/v1/namespaces/{ns}/events
    body:
      apiVersion: v1
      kind: Event
      metadata: {name: web.1}
      involvedObject: {apiVersion: v1, kind: Pod, namespace: '{ns}', name: web}
      reason: Pulled
      message: image is here
      type: Normal
      source: {component: kubelet, host: n1}
      firstTimestamp: '2026-01-01T10:00:00Z'
      lastTimestamp: '2026-01-01T10:00:00Z'
      count: 1
    keep: [kind]
    code: 201
    answer: {kind: Event}
  - POST: /api/v1/namespaces/{ns}/events
    body:
      apiVersion: v1
      kind: Event
      metadata: {name: web.3}
      involvedObject: {apiVersion: v1, kind: Pod, namespace: '{ns}', name: web}
      reason: Failed
      message: image is here
      type: Warning
      source: {component: kubelet, host: n1}
      firstTimestamp: '2026-01-01T10:00:00Z'
      lastTimestamp: '2026-01-01T10:00:00Z'
      count: 1
    keep: [kind]
    code: 201
    answer: {kind: Event}
  - POST: /api/v1/namespaces/{ns}/events
    body:
      apiVersion: v1
      kind: Event
      metadata: {name: db.1}
      involvedObject: {apiVersion: v1, kind: Pod, namespace: '{ns}', name: db}
      reason: Pulled
      message: image is here
      type: Normal
      source: {component: kubelet, host: n1}
      firstTimestamp: '2026-01-01T10:00:00Z'
      lastTimestamp: '2026-01-01T10:00:00Z'
      count: 1
    keep: [kind]
    code: 201
    answer: {kind: Event}
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=involvedObject.name=web
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [web.1, web.3]
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=involvedObject.name=web,reason=Failed
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [web.3]
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=type!=Normal,involvedObject.kind=Pod
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [web.3]
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=source=kubelet,involvedObject.namespace={ns}
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [db.1, web.1, web.3]
  - GET: /apis/events.k8s.io/v1/namespaces/{ns}/events?fieldSelector=regarding.name=web
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [web.1, web.3]
  - {GET: '/api/v1/namespaces/{ns}/events?fieldSelector=message=hello', code: 400, reason: BadRequest}
- scene: a new node may not take pods until it is ready
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-node'
        labels: {kubernetes.io/hostname: '{ns}-node'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '4', memory: 8Gi, pods: '20'}
    keep: [spec, status.allocatable, status.capacity]
    code: 201
    answer:
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
        - {key: node.kubernetes.io/not-ready, effect: NoSchedule}
      status.allocatable: {cpu: '4', memory: 8Gi, pods: '20'}
      status.capacity: {cpu: '4', memory: 8Gi, pods: '20'}
  - PATCH: /api/v1/nodes/{ns}-node/status
    type: strategic
    body:
      status:
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [status.conditions.*.type]
    code: 200
    answer:
      status.conditions.*.type: [Ready]
  - GET: /api/v1/nodes/{ns}-node
    until: {spec.taints.1: null}
    keep: [spec.taints.*.key]
    code: 200
    answer:
      spec.taints.*.key: [scene]
  - PATCH: /api/v1/nodes/{ns}-node/status
    type: strategic
    body:
      status:
        conditions:
        - {type: DiskPressure, status: 'True'}
    keep: [status.conditions.*.type, status.conditions.*.status]
    code: 200
    answer:
      status.conditions.*.type: [DiskPressure, Ready]
      status.conditions.*.status: ['True', 'True']
  - GET: /api/v1/nodes/{ns}-node
    until: {spec.taints.1.key: node.kubernetes.io/disk-pressure}
    keep: [spec.taints.*.effect]
    code: 200
    answer:
      spec.taints.*.effect: [NoSchedule, NoSchedule]
  after:
  - {DELETE: '/api/v1/nodes/{ns}-node'}
- scene: the pod range and the provider of a node are set once
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-node'
        labels: {kubernetes.io/hostname: '{ns}-node'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '4', memory: 8Gi, pods: '20'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - PATCH: /api/v1/nodes/{ns}-node
    body:
      spec:
        podCIDR: 10.244.7.0/24
        podCIDRs: [10.244.7.0/24]
        providerID: cloud://one
    keep: [spec.podCIDR, spec.podCIDRs, spec.providerID]
    code: 200
    answer:
      spec.podCIDR: 10.244.7.0/24
      spec.podCIDRs: [10.244.7.0/24]
      spec.providerID: cloud://one
  - PATCH: /api/v1/nodes/{ns}-node
    body:
      spec:
        podCIDR: 10.244.8.0/24
        podCIDRs: [10.244.8.0/24]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.podCIDRs}
  - PATCH: /api/v1/nodes/{ns}-node
    body:
      spec: {providerID: 'cloud://two'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.providerID}
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-b'
        labels: {kubernetes.io/hostname: '{ns}-b'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
        podCIDR: 10.244.9.0/24
      status:
        capacity: {cpu: '4', memory: 8Gi, pods: '20'}
    keep: [spec.podCIDR, spec.podCIDRs]
    code: 201
    answer:
      spec.podCIDR: 10.244.9.0/24
      spec.podCIDRs: [10.244.9.0/24]
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-c'
        labels: {kubernetes.io/hostname: '{ns}-c'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
        podCIDR: 10.244.9.0
      status:
        capacity: {cpu: '4', memory: 8Gi, pods: '20'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.podCIDRs[0]'}
  after:
  - {DELETE: '/api/v1/nodes/{ns}-node'}
  - {DELETE: '/api/v1/nodes/{ns}-b'}
  - {DELETE: '/api/v1/nodes/{ns}-c'}
- scene: the status of a node is written apart from its spec, though labels may come along
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-node'
        labels: {kubernetes.io/hostname: '{ns}-node'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '4', memory: 8Gi, pods: '20'}
    keep: [status.capacity, status.allocatable]
    code: 201
    answer:
      status.capacity: {cpu: '4', memory: 8Gi, pods: '20'}
      status.allocatable: {cpu: '4', memory: 8Gi, pods: '20'}
  - PATCH: /api/v1/nodes/{ns}-node
    body:
      metadata:
        labels: {disk: ssd}
      status:
        capacity: {cpu: '64'}
    keep: [metadata.labels, status.capacity]
    code: 200
    answer:
      metadata.labels: {disk: ssd, kubernetes.io/hostname: '{ns}-node'}
      status.capacity: {cpu: '4', memory: 8Gi, pods: '20'}
  - PATCH: /api/v1/nodes/{ns}-node/status
    body:
      metadata:
        labels: {disk: none}
      spec: {unschedulable: true}
      status:
        allocatable: {cpu: '3'}
        addresses:
        - {type: InternalIP, address: 192.0.2.20}
    keep: [metadata.labels, status.capacity, status.allocatable, status.addresses]
    code: 200
    answer:
      metadata.labels: {disk: none, kubernetes.io/hostname: '{ns}-node'}
      status.capacity: {cpu: '4', memory: 8Gi, pods: '20'}
      status.allocatable: {cpu: '3', memory: 8Gi, pods: '20'}
      status.addresses:
      - {type: InternalIP, address: 192.0.2.20}
  - GET: /api/v1/nodes/{ns}-node
    until: {spec.unschedulable: null}
    keep: [status.capacity]
    code: 200
    answer:
      status.capacity: {cpu: '4', memory: 8Gi, pods: '20'}
  - PATCH: /api/v1/nodes/{ns}-node/status
    type: strategic
    body:
      status:
        addresses:
        - {type: Hostname, address: n1}
        conditions:
        - {type: Ready, status: 'False'}
    keep: [status.addresses, status.conditions.*.status]
    code: 200
    answer:
      status.addresses:
      - {type: Hostname, address: n1}
      - {type: InternalIP, address: 192.0.2.20}
      status.conditions.*.status: ['False']
  after:
  - {DELETE: '/api/v1/nodes/{ns}-node'}
- scene: a taint that evicts removes the pods that do not tolerate it
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-node'
        labels: {kubernetes.io/hostname: '{ns}-node'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '4', memory: 8Gi, pods: '20'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: stays
        labels: {app: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeName: '{ns}-node'
        tolerations:
        - {operator: Exists}
        containers:
        - {name: main, image: app}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: goes
        labels: {app: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeName: '{ns}-node'
        tolerations:
        - {key: other, operator: Exists}
        containers:
        - {name: main, image: app}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - PATCH: /api/v1/nodes/{ns}-node
    body:
      spec:
        taints:
        - {key: broken, effect: NoExecute}
    keep: [spec.taints]
    code: 200
    answer:
      spec.taints:
      - {key: broken, effect: NoExecute}
  - GET: /api/v1/namespaces/{ns}/pods/goes
    until: {code: 404}
    code: 404
    reason: NotFound
  - GET: /api/v1/namespaces/{ns}/pods/stays
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods/stays'}
  - {DELETE: '/api/v1/namespaces/{ns}/pods/goes'}
  - {DELETE: '/api/v1/nodes/{ns}-node'}
- scene: applied ports are told apart by number and protocol, and one that is no longer applied goes
  steps:
  - PATCH: /api/v1/namespaces/{ns}/services/web?fieldManager=team
    type: apply
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {name: udp, port: 53, protocol: UDP}
        - {name: tcp, port: 53, protocol: TCP}
    save: {ip: spec.clusterIP}
    keep: [spec.ports]
    code: 201
    answer:
      spec.ports:
      - {name: udp, protocol: UDP, port: 53, targetPort: 53}
      - {name: tcp, protocol: TCP, port: 53, targetPort: 53}
  - PATCH: /api/v1/namespaces/{ns}/services/web?fieldManager=team
    type: apply
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {name: udp, port: 53, protocol: UDP, targetPort: 5353}
        - {name: tcp, port: 53, protocol: TCP}
    keep: [spec.ports]
    code: 200
    answer:
      spec.ports:
      - {name: udp, protocol: UDP, port: 53, targetPort: 5353}
      - {name: tcp, protocol: TCP, port: 53, targetPort: 53}
  - PATCH: /api/v1/namespaces/{ns}/services/web?fieldManager=team
    type: apply
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        ports:
        - {name: tcp, port: 53, protocol: TCP}
    keep: [spec.ports]
    code: 200
    answer:
      spec.ports:
      - {name: tcp, protocol: TCP, port: 53, targetPort: 53}
  - GET: /api/v1/namespaces/{ns}/services/web
    until: {spec.clusterIP: '{ip}'}
    keep: [spec.type]
    code: 200
    answer: {spec.type: ClusterIP}
- scene: paths of an ingress need a type, and begin with a slash
  steps:
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: web}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: /
              backend:
                service:
                  name: web
                  port: {number: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.rules[0].http.paths[0].pathType'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: web}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: /
              pathType: Regex
              backend:
                service:
                  name: web
                  port: {number: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: 'spec.rules[0].http.paths[0].pathType'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: web}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: api
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.rules[0].http.paths[0].path'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: web}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: /a/../b
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.rules[0].http.paths[0].path'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: web}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: /a//b
              pathType: Exact
              backend:
                service:
                  name: web
                  port: {number: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.rules[0].http.paths[0].path'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: web}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: .*
              pathType: ImplementationSpecific
              backend:
                service:
                  name: web
                  port: {number: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.rules[0].http.paths[0].path'}
- scene: hosts of an ingress are names, with one star at the front at most
  steps:
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: web}
      spec:
        rules:
        - host: '*.example.com'
          http:
            paths:
            - path: /
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
        tls:
        - hosts: ['*.example.com']
        - {}
    keep: [spec.rules.*.host, spec.tls]
    code: 201
    answer:
      spec.rules.*.host: ['*.example.com']
      spec.tls:
      - hosts: ['*.example.com']
      - {}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: a}
      spec:
        rules:
        - host: 192.0.2.1
          http:
            paths:
            - path: /
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.rules[0].host'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: a}
      spec:
        rules:
        - host: www.*.com
          http:
            paths:
            - path: /
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.rules[0].host'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: a}
      spec:
        rules:
        - host: www.example.com:80
          http:
            paths:
            - path: /
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.rules[0].host'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: a}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: /
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
        tls:
        - hosts: [no host]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.tls[0].hosts[0]'}
- scene: the old class annotation of an ingress may not contradict its class
  steps:
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata:
        name: web
        annotations: {kubernetes.io/ingress.class: nginx}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: /
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
    keep: [metadata.annotations]
    code: 201
    answer:
      metadata.annotations: {kubernetes.io/ingress.class: nginx}
  - GET: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses/web
    until: {spec.ingressClassName: null}
    keep: [kind]
    code: 200
    answer: {kind: Ingress}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata:
        name: both
        annotations: {kubernetes.io/ingress.class: nginx}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: /
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
        ingressClassName: other
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: annotations.kubernetes.io/ingress.class}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata:
        name: alike
        annotations: {kubernetes.io/ingress.class: nginx}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: /
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
        ingressClassName: nginx
    keep: [spec.ingressClassName]
    code: 201
    answer: {spec.ingressClassName: nginx}
  - PATCH: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses/web
    body:
      spec: {ingressClassName: other}
    keep: [spec.ingressClassName]
    code: 200
    answer: {spec.ingressClassName: other}
- scene: an ingress without a class gets the default one
  steps:
  - POST: /apis/networking.k8s.io/v1/ingressclasses
    body:
      apiVersion: networking.k8s.io/v1
      kind: IngressClass
      metadata:
        name: '{ns}'
        annotations: {ingressclass.kubernetes.io/is-default-class: 'true'}
      spec: {controller: example.com/ingress}
    keep: [kind]
    code: 201
    answer: {kind: IngressClass}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses?dryRun=All
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: web}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: /
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
    until: {spec.ingressClassName: '{ns}'}
    keep: [kind]
    code: 201
    answer: {kind: Ingress}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: web}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: /
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
    keep: [spec.ingressClassName]
    code: 201
    answer: {spec.ingressClassName: '{ns}'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/ingresses
    body:
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: own}
      spec:
        rules:
        - host: www.example.com
          http:
            paths:
            - path: /
              pathType: Prefix
              backend:
                service:
                  name: web
                  port: {number: 80}
        ingressClassName: other
    keep: [spec.ingressClassName]
    code: 201
    answer: {spec.ingressClassName: other}
  after:
  - {DELETE: '/apis/networking.k8s.io/v1/ingressclasses/{ns}'}
- scene: ports of a network policy may be a range of numbers
  steps:
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/networkpolicies
    body:
      apiVersion: networking.k8s.io/v1
      kind: NetworkPolicy
      metadata: {name: a}
      spec:
        podSelector: {}
        ingress:
        - ports:
          - {port: 8000, endPort: 8100, protocol: UDP}
          - {port: http}
    keep: [spec.ingress]
    code: 201
    answer:
      spec.ingress:
      - ports:
        - {protocol: UDP, port: 8000, endPort: 8100}
        - {protocol: TCP, port: http}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/networkpolicies
    body:
      apiVersion: networking.k8s.io/v1
      kind: NetworkPolicy
      metadata: {name: b}
      spec:
        podSelector: {}
        ingress:
        - ports:
          - {port: 8000, endPort: 7000}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ingress[0].ports[0].endPort'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/networkpolicies
    body:
      apiVersion: networking.k8s.io/v1
      kind: NetworkPolicy
      metadata: {name: b}
      spec:
        podSelector: {}
        ingress:
        - ports:
          - {port: http, endPort: 7000}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ingress[0].ports[0].endPort'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/networkpolicies
    body:
      apiVersion: networking.k8s.io/v1
      kind: NetworkPolicy
      metadata: {name: b}
      spec:
        podSelector: {}
        ingress:
        - ports:
          - {endPort: 7000}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ingress[0].ports[0].endPort'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/networkpolicies
    body:
      apiVersion: networking.k8s.io/v1
      kind: NetworkPolicy
      metadata: {name: b}
      spec:
        podSelector: {}
        ingress:
        - ports:
          - {port: 70000}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ingress[0].ports[0].port'}
- scene: a network policy names blocks of addresses, with exceptions inside of them
  steps:
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/networkpolicies
    body:
      apiVersion: networking.k8s.io/v1
      kind: NetworkPolicy
      metadata: {name: b}
      spec:
        podSelector: {}
        ingress:
        - from:
          - ipBlock:
              cidr: 10.0.0.0/8
              except: [10.1.0.0/16]
    keep: [spec.ingress]
    code: 201
    answer:
      spec.ingress:
      - from:
        - ipBlock:
            cidr: 10.0.0.0/8
            except: [10.1.0.0/16]
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/networkpolicies
    body:
      apiVersion: networking.k8s.io/v1
      kind: NetworkPolicy
      metadata: {name: b}
      spec:
        podSelector: {}
        ingress:
        - from:
          - ipBlock: {cidr: 10.0.0.1}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ingress[0].from[0].ipBlock.cidr'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/networkpolicies
    body:
      apiVersion: networking.k8s.io/v1
      kind: NetworkPolicy
      metadata: {name: b}
      spec:
        podSelector: {}
        ingress:
        - from:
          - ipBlock:
              cidr: 10.0.0.0/8
              except: [11.0.0.0/16]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ingress[0].from[0].ipBlock.except[0]'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/networkpolicies
    body:
      apiVersion: networking.k8s.io/v1
      kind: NetworkPolicy
      metadata: {name: b}
      spec:
        podSelector: {}
        ingress:
        - from:
          - ipBlock:
              cidr: 10.0.0.0/8
              except: [10.0.0.0/8]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.ingress[0].from[0].ipBlock.except[0]'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/networkpolicies
    body:
      apiVersion: networking.k8s.io/v1
      kind: NetworkPolicy
      metadata: {name: b}
      spec:
        podSelector: {}
        ingress:
        - from:
          - ipBlock: {cidr: 10.0.0.0/8}
            podSelector: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: 'spec.ingress[0].from[0]'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/networkpolicies
    body:
      apiVersion: networking.k8s.io/v1
      kind: NetworkPolicy
      metadata: {name: b}
      spec:
        podSelector: {}
        ingress:
        - from:
          - {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.ingress[0].from[0]'}
  - POST: /apis/networking.k8s.io/v1/namespaces/{ns}/networkpolicies
    body:
      apiVersion: networking.k8s.io/v1
      kind: NetworkPolicy
      metadata: {name: b}
      spec:
        podSelector: {}
        policyTypes: [Sideways]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: 'spec.policyTypes[0]'}
