# Quotas, limit ranges and priority classes, with the answers of Kubernetes 1.36.2.
- scene: a ResourceQuota shows limits and use in its status and keeps count
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: one}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: limits}
      spec:
        hard: {pods: '2', secrets: '5'}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    until: {status.used.secrets: '1'}
    keep: [spec, status]
    code: 200
    answer:
      spec:
        hard: {pods: '2', secrets: '5'}
      status:
        hard: {pods: '2', secrets: '5'}
        used: {pods: '0', secrets: '1'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    keep: [status.used]
    code: 200
    answer:
      status.used: {pods: '1', secrets: '1'}
  - DELETE: /api/v1/namespaces/{ns}/pods/a
    keep: [kind]
    code: 200
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    until: {status.used.pods: '0'}
    keep: [status.used]
    code: 200
    answer:
      status.used: {pods: '0', secrets: '1'}
- scene: under a quota for cpu and memory every container must state them
  steps:
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: limits}
      spec:
        hard: {requests.cpu: '1', limits.memory: 1Gi}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    until: {status.used: '*'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {limits.memory: 1Gi, requests.cpu: '1'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {cpu: 500m}
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {cpu: 500m}
            limits: {memory: 512Mi}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {cpu: 600m}
            limits: {memory: 128Mi}
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {cpu: 500m}
            limits: {memory: 0.5Gi}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: b}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    keep: [status.used]
    code: 200
    answer:
      status.used: {limits.memory: 1Gi, requests.cpu: '1'}
- scene: plain cpu and memory in a quota mean requests, and init containers count by their peak
  steps:
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: limits}
      spec:
        hard: {cpu: '1', memory: 1Gi}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    until: {status.used: '*'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {cpu: '1', memory: 1Gi}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {cpu: 200m, memory: 256Mi}
        initContainers:
        - name: first
          image: registry.example/app:1
          resources:
            requests: {cpu: 800m, memory: 64Mi}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    keep: [status.used]
    code: 200
    answer:
      status.used: {cpu: 800m, memory: 256Mi}
- scene: a Deployment over the quota is accepted and its ReplicaSet reports what was refused
  steps:
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: limits}
      spec:
        hard: {pods: '1'}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    until: {status.used: '*'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {pods: '1'}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 3
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: nobody
            containers:
            - {name: main, image: 'registry.example/app:1'}
    keep: [spec.replicas]
    code: 201
    answer: {spec.replicas: 3}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    until: {items.0.status.conditions.0.type: ReplicaFailure, items.0.status.replicas: 1}
    keep: [items.*.status.conditions.*.reason, items.*.status.conditions.*.status]
    code: 200
    answer:
      items.*.status.conditions.*.reason:
      - [FailedCreate]
      items.*.status.conditions.*.status:
      - ['True']
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.replicas: 1, status.unavailableReplicas: 3}
    keep: [status.replicas]
    code: 200
    answer: {status.replicas: 1}
- scene: services are counted apart when they take node ports or load balancers
  steps:
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: limits}
      spec:
        hard: {services: '3', services.nodeports: '1', services.loadbalancers: '0'}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    until: {status.used: '*'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {services: '3', services.loadbalancers: '0', services.nodeports: '1'}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: a}
      spec:
        ports:
        - {port: 80}
        selector: {app: a}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: b}
      spec:
        ports:
        - {port: 80}
        selector: {app: b}
        type: NodePort
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: c}
      spec:
        ports:
        - {port: 80}
        selector: {app: c}
        type: NodePort
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: c}
      spec:
        ports:
        - {port: 80}
        selector: {app: c}
        type: LoadBalancer
    code: 403
    reason: Forbidden
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    keep: [status.used]
    code: 200
    answer:
      status.used: {services: '2', services.loadbalancers: '0', services.nodeports: '1'}
  - PATCH: /api/v1/namespaces/{ns}/services/a
    body:
      spec: {type: NodePort}
    code: 403
    reason: Forbidden
  - DELETE: /api/v1/namespaces/{ns}/services/b
    keep: [kind]
    code: 200
    answer: {kind: Service}
  - PATCH: /api/v1/namespaces/{ns}/services/a
    body:
      spec: {type: NodePort}
    until: {kind: Service}
    keep: [spec.type]
    code: 200
    answer: {spec.type: NodePort}
- scene: a quota of scope BestEffort counts only pods without requests and limits
  steps:
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: limits}
      spec:
        hard: {pods: '1'}
        scopes: [BestEffort]
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    until: {status.used: '*'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {pods: '1'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {cpu: '1'}
    keep: [status.qosClass]
    code: 201
    answer: {status.qosClass: Burstable}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    keep: [status.used]
    code: 200
    answer:
      status.used: {pods: '1'}
- scene: quotas of scope Terminating and NotTerminating share pods by their deadline
  steps:
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: short}
      spec:
        hard: {pods: '1'}
        scopes: [Terminating]
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/short
    until: {status.used: '*'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {pods: '1'}
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: long}
      spec:
        hard: {pods: '1'}
        scopes: [NotTerminating]
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/long
    until: {status.used: '*'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {pods: '1'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        activeDeadlineSeconds: 60
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        activeDeadlineSeconds: 60
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: c}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: d}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
    code: 403
    reason: Forbidden
  - GET: /api/v1/namespaces/{ns}/resourcequotas/short
    keep: [status.used]
    code: 200
    answer:
      status.used: {pods: '1'}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/long
    keep: [status.used]
    code: 200
    answer:
      status.used: {pods: '1'}
- scene: a quota can keep pods from choosing nodes by the pods of other namespaces
  steps:
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: limits}
      spec:
        hard: {pods: '0'}
        scopeSelector:
          matchExpressions:
          - {scopeName: CrossNamespacePodAffinity, operator: Exists}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    until: {status.used: '*'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {pods: '0'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        affinity:
          podAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {a: b}
              namespaces: [default]
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        affinity:
          podAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {a: b}
              namespaceSelector: {}
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        affinity:
          podAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {a: b}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a}
- scene: finished pods free the quota of pods but still count as objects
  steps:
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: limits}
      spec:
        hard: {pods: '1', count/pods: '5', requests.cpu: '1'}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    until: {status.used: '*'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {count/pods: '5', pods: '1', requests.cpu: '1'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {cpu: '1'}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    keep: [status.used]
    code: 200
    answer:
      status.used: {count/pods: '1', pods: '1', requests.cpu: '1'}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/status
    body:
      status: {phase: Succeeded}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Succeeded}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    until: {status.used.pods: '0'}
    keep: [status.used]
    code: 200
    answer:
      status.used: {count/pods: '1', pods: '0', requests.cpu: '0'}
- scene: a quota below present use refuses new objects and leaves the old
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: a}
      stringData: {a: '1'}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: b}
      stringData: {a: '1'}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: limits}
      spec:
        hard: {secrets: '1'}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    until: {status.used: '*'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {secrets: '1'}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/limits
    until: {status.used.secrets: '2'}
    keep: [status.used]
    code: 200
    answer:
      status.used: {secrets: '2'}
  - PATCH: /api/v1/namespaces/{ns}/secrets/a
    body:
      metadata:
        labels: {a: b}
    keep: [metadata.labels]
    code: 200
    answer:
      metadata.labels: {a: b}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: c}
      stringData: {a: '1'}
    code: 403
    reason: Forbidden
  - PATCH: /api/v1/namespaces/{ns}/resourcequotas/limits
    body:
      spec:
        hard: {secrets: '3'}
    keep: [spec]
    code: 200
    answer:
      spec:
        hard: {secrets: '3'}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: c}
      stringData: {a: '1'}
    until: {kind: Secret}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: c}
- scene: all quotas of a namespace apply at once
  steps:
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: wide}
      spec:
        hard: {secrets: '2'}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/wide
    until: {status.used: '*'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {secrets: '2'}
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: narrow}
      spec:
        hard: {secrets: '1'}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/narrow
    until: {status.used: '*'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {secrets: '1'}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: a}
      stringData: {a: '1'}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: b}
      stringData: {a: '1'}
    code: 403
    reason: Forbidden
  - DELETE: /api/v1/namespaces/{ns}/resourcequotas/narrow
    keep: [kind]
    code: 200
    answer: {kind: ResourceQuota}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: b}
      stringData: {a: '1'}
    until: {kind: Secret}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: b}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/wide
    keep: [status.used]
    code: 200
    answer:
      status.used: {secrets: '2'}
- scene: a LimitRange gives containers their missing requests and limits
  steps:
  - POST: /api/v1/namespaces/{ns}/limitranges
    body:
      apiVersion: v1
      kind: LimitRange
      metadata: {name: range}
      spec:
        limits:
        - type: Container
          default: {cpu: 500m, memory: 256Mi}
          defaultRequest: {cpu: 100m}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/pods?dryRun=All
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
    until: {spec.containers.0.resources.limits.cpu: 500m}
    keep: [spec.containers.*.resources, status.qosClass]
    code: 201
    answer:
      spec.containers.*.resources:
      - limits: {cpu: 500m, memory: 256Mi}
        requests: {cpu: 100m, memory: 256Mi}
      status.qosClass: Burstable
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {memory: 64Mi}
            limits: {cpu: 200m}
        initContainers:
        - {name: first, image: 'registry.example/app:1'}
    keep: [spec.containers.*.resources, spec.initContainers.*.resources]
    code: 201
    answer:
      spec.containers.*.resources:
      - limits: {cpu: 200m, memory: 256Mi}
        requests: {cpu: 200m, memory: 64Mi}
      spec.initContainers.*.resources:
      - limits: {cpu: 500m, memory: 256Mi}
        requests: {cpu: 100m, memory: 256Mi}
- scene: a LimitRange fills in its own missing defaults
  steps:
  - POST: /api/v1/namespaces/{ns}/limitranges
    body:
      apiVersion: v1
      kind: LimitRange
      metadata: {name: range}
      spec:
        limits:
        - type: Container
          max: {cpu: '2', memory: 1Gi}
          min: {cpu: 100m, ephemeral-storage: 1Gi}
          default: {memory: 512Mi}
    code: 201
    answer:
      kind: LimitRange
      apiVersion: v1
      metadata: {name: range, namespace: '{ns}', uid: '*', resourceVersion: '*', creationTimestamp: '*'}
      spec:
        limits:
        - type: Container
          max: {cpu: '2', memory: 1Gi}
          min: {cpu: 100m, ephemeral-storage: 1Gi}
          default: {cpu: '2', memory: 512Mi}
          defaultRequest: {cpu: '2', ephemeral-storage: 1Gi, memory: 512Mi}
  - POST: /api/v1/namespaces/{ns}/limitranges
    body:
      apiVersion: v1
      kind: LimitRange
      metadata: {name: pods}
      spec:
        limits:
        - type: Pod
          max: {cpu: '2'}
    keep: [spec]
    code: 201
    answer:
      spec:
        limits:
        - type: Pod
          max: {cpu: '2'}
- scene: containers outside the bounds of a LimitRange are refused
  steps:
  - POST: /api/v1/namespaces/{ns}/limitranges
    body:
      apiVersion: v1
      kind: LimitRange
      metadata: {name: range}
      spec:
        limits:
        - type: Container
          min: {cpu: 100m}
          max: {cpu: '1'}
          maxLimitRequestRatio: {cpu: '4'}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/pods?dryRun=All
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {cpu: 50m}
            limits: {cpu: 50m}
    until: {code: 403}
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {cpu: '1'}
            limits: {cpu: '2'}
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {cpu: 100m}
            limits: {cpu: 500m}
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {cpu: 250m}
            limits: {cpu: '1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a}
- scene: a LimitRange bounds the size of claims for storage
  steps:
  - POST: /api/v1/namespaces/{ns}/limitranges
    body:
      apiVersion: v1
      kind: LimitRange
      metadata: {name: range}
      spec:
        limits:
        - type: PersistentVolumeClaim
          min: {storage: 1Gi}
          max: {storage: 5Gi}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims?dryRun=All
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}-none'
        resources:
          requests: {storage: 6Gi}
    until: {code: 403}
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}-none'
        resources:
          requests: {storage: 500Mi}
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}-none'
        resources:
          requests: {storage: 5Gi}
    keep: [spec.resources]
    code: 201
    answer:
      spec.resources:
        requests: {storage: 5Gi}
- scene: a LimitRange leaves the pods that are there alone
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/limitranges
    body:
      apiVersion: v1
      kind: LimitRange
      metadata: {name: range}
      spec:
        limits:
        - type: Container
          min: {cpu: '1'}
          default: {cpu: '2'}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/pods?dryRun=All
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        schedulerName: nobody
        containers:
        - name: main
          image: registry.example/app:1
          resources:
            requests: {cpu: 10m}
    until: {code: 403}
    code: 403
    reason: Forbidden
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    body:
      metadata:
        labels: {a: b}
    keep: [metadata.labels, spec.containers.*.resources]
    code: 200
    answer:
      metadata.labels: {a: b}
      spec.containers.*.resources:
      - {}
- scene: a pod gets the value and the preemption policy of its PriorityClass
  steps:
  - POST: /apis/scheduling.k8s.io/v1/priorityclasses
    body:
      apiVersion: scheduling.k8s.io/v1
      kind: PriorityClass
      metadata: {name: '{ns}-high'}
      value: 1000
      preemptionPolicy: Never
      description: for reports
    code: 201
    answer:
      kind: PriorityClass
      apiVersion: scheduling.k8s.io/v1
      metadata: {name: '{ns}-high', uid: '*', resourceVersion: '*', generation: 1, creationTimestamp: '*'}
      value: 1000
      description: for reports
      preemptionPolicy: Never
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        priorityClassName: '{ns}-high'
    until: {kind: Pod}
    keep: [spec.priority, spec.priorityClassName, spec.preemptionPolicy]
    code: 201
    answer: {spec.priority: 1000, spec.priorityClassName: '{ns}-high', spec.preemptionPolicy: Never}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
    keep: [spec.priority, spec.priorityClassName, spec.preemptionPolicy]
    code: 201
    answer: {spec.priority: 0, spec.priorityClassName: null, spec.preemptionPolicy: PreemptLowerPriority}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: c}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        priorityClassName: '{ns}-absent'
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: c}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        priority: 5
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: c}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        priorityClassName: '{ns}-high'
        priority: 5
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: c}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        priorityClassName: '{ns}-high'
        preemptionPolicy: PreemptLowerPriority
    code: 403
    reason: Forbidden
  after:
  - {DELETE: '/apis/scheduling.k8s.io/v1/priorityclasses/{ns}-high'}
- scene: the value of a PriorityClass is fixed and bounded
  steps:
  - POST: /apis/scheduling.k8s.io/v1/priorityclasses
    body:
      apiVersion: scheduling.k8s.io/v1
      kind: PriorityClass
      metadata: {name: '{ns}-high'}
      value: 1000
    keep: []
    code: 201
    answer: {}
  - PATCH: /apis/scheduling.k8s.io/v1/priorityclasses/{ns}-high
    body: {value: 2000}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: value}
  - PATCH: /apis/scheduling.k8s.io/v1/priorityclasses/{ns}-high
    body: {preemptionPolicy: Never}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: preemptionPolicy}
  - PATCH: /apis/scheduling.k8s.io/v1/priorityclasses/{ns}-high
    body: {description: new words}
    keep: [description, value]
    code: 200
    answer: {description: new words, value: 1000}
  - POST: /apis/scheduling.k8s.io/v1/priorityclasses
    body:
      apiVersion: scheduling.k8s.io/v1
      kind: PriorityClass
      metadata: {name: '{ns}-x'}
      value: 1000000001
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: value}
  - POST: /apis/scheduling.k8s.io/v1/priorityclasses
    body:
      apiVersion: scheduling.k8s.io/v1
      kind: PriorityClass
      metadata: {name: '{ns}-low'}
      value: -5
    keep: [value]
    code: 201
    answer: {value: -5}
  - POST: /apis/scheduling.k8s.io/v1/priorityclasses
    body:
      apiVersion: scheduling.k8s.io/v1
      kind: PriorityClass
      metadata: {name: 'system-{ns}'}
      value: 5
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: metadata.name}
  - POST: /apis/scheduling.k8s.io/v1/priorityclasses
    body:
      apiVersion: scheduling.k8s.io/v1
      kind: PriorityClass
      metadata: {name: '{ns}-x'}
      value: 5
      preemptionPolicy: Maybe
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: preemptionPolicy}
  after:
  - {DELETE: '/apis/scheduling.k8s.io/v1/priorityclasses/{ns}-high'}
  - {DELETE: '/apis/scheduling.k8s.io/v1/priorityclasses/{ns}-low'}
  - {DELETE: '/apis/scheduling.k8s.io/v1/priorityclasses/{ns}-x'}
  - {DELETE: '/apis/scheduling.k8s.io/v1/priorityclasses/system-{ns}'}
