- scene: a Deployment says when its pods cannot be made
  steps:
  - POST: /api/v1/namespaces/{ns}/resourcequotas
    body:
      apiVersion: v1
      kind: ResourceQuota
      metadata: {name: none}
      spec:
        hard: {pods: '0'}
    keep: [spec]
    code: 201
    answer:
      spec:
        hard: {pods: '0'}
  - GET: /api/v1/namespaces/{ns}/resourcequotas/none
    until: {status.hard.pods: '0'}
    keep: [status.hard]
    code: 200
    answer:
      status.hard: {pods: '0'}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    until: {items.0.status.conditions.0.type: ReplicaFailure}
    keep: [items.0.status.conditions.*.reason]
    code: 200
    answer:
      items.0.status.conditions.*.reason: [FailedCreate]
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.conditions.2.type: ReplicaFailure}
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [Progressing, Available, ReplicaFailure]
      status.conditions.*.status: ['True', 'False', 'True']
      status.conditions.*.reason: [NewReplicaSetCreated, MinimumReplicasUnavailable, FailedCreate]
- scene: a ReplicationController selects by the labels of its template and keeps its pods running
  steps:
  - POST: /api/v1/namespaces/{ns}/replicationcontrollers
    body:
      apiVersion: v1
      kind: ReplicationController
      metadata: {name: old}
      spec:
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.labels, spec.replicas, spec.selector]
    code: 201
    answer:
      metadata.labels: {app: web}
      spec.replicas: 1
      spec.selector: {app: web}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.0.metadata.ownerReferences, items.0.metadata.labels]
    code: 200
    answer:
      items.0.metadata.ownerReferences:
      - {apiVersion: v1, kind: ReplicationController, name: old, uid: '*', controller: true, blockOwnerDeletion: true}
      items.0.metadata.labels: {app: web}
  - GET: /api/v1/namespaces/{ns}/replicationcontrollers/old/scale
    until: {status.replicas: 1}
    keep: [kind, apiVersion, spec, status]
    code: 200
    answer:
      kind: Scale
      apiVersion: autoscaling/v1
      spec: {replicas: 1}
      status: {replicas: 1, selector: app=web}
  - PATCH: /api/v1/namespaces/{ns}/replicationcontrollers/old/scale
    body:
      spec: {replicas: 2}
    keep: [spec]
    code: 200
    answer:
      spec: {replicas: 2}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - GET: /api/v1/namespaces/{ns}/replicationcontrollers/old
    until: {status.replicas: 2}
    keep: [status]
    code: 200
    answer:
      status: {replicas: 2, fullyLabeledReplicas: 2, observedGeneration: 2}
- scene: a plain DELETE of a ReplicationController leaves its pods behind
  steps:
  - POST: /api/v1/namespaces/{ns}/replicationcontrollers
    body:
      apiVersion: v1
      kind: ReplicationController
      metadata: {name: old}
      spec:
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: old}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - DELETE: /api/v1/namespaces/{ns}/replicationcontrollers/old
    keep: [kind, metadata.name]
    code: 200
    answer: {kind: ReplicationController, metadata.name: old}
  - GET: /api/v1/namespaces/{ns}/replicationcontrollers/old
    until: {code: 404}
    code: 404
    reason: NotFound
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.ownerReferences: [null]
    keep: [items.*.metadata.labels]
    code: 200
    answer:
      items.*.metadata.labels:
      - {app: web}
- scene: a Deployment makes a ReplicaSet, and that makes the pods
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    until:
      items.*.spec.replicas: [2]
    keep: [items.0.metadata.labels, items.0.metadata.annotations, items.0.metadata.ownerReferences, items.0.spec.replicas, items.0.spec.selector, items.0.spec.template.metadata.labels]
    code: 200
    answer:
      items.0.metadata.labels: {app: web, pod-template-hash: '*', v: '1'}
      items.0.metadata.annotations: {deployment.kubernetes.io/desired-replicas: '2', deployment.kubernetes.io/max-replicas: '3', deployment.kubernetes.io/revision: '1'}
      items.0.metadata.ownerReferences:
      - {apiVersion: apps/v1, kind: Deployment, name: web, uid: '*', controller: true, blockOwnerDeletion: true}
      items.0.spec.replicas: 2
      items.0.spec.selector:
        matchLabels: {app: web, pod-template-hash: '*'}
      items.0.spec.template.metadata.labels: {app: web, pod-template-hash: '*', v: '1'}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.0.metadata.labels, items.0.metadata.ownerReferences.*.kind, items.0.metadata.ownerReferences.*.controller]
    code: 200
    answer:
      items.0.metadata.labels: {app: web, pod-template-hash: '*', v: '1'}
      items.0.metadata.ownerReferences.*.kind: [ReplicaSet]
      items.0.metadata.ownerReferences.*.controller: [true]
- scene: the status of a Deployment follows the readiness of its pods
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until:
      status.conditions.*.reason: [MinimumReplicasUnavailable, ReplicaSetUpdated]
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [Available, Progressing]
      status.conditions.*.status: ['False', 'True']
      status.conditions.*.reason: [MinimumReplicasUnavailable, ReplicaSetUpdated]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.readyReplicas: 1}
    keep: [status.observedGeneration, status.replicas, status.updatedReplicas, status.readyReplicas, status.availableReplicas, status.unavailableReplicas, status.terminatingReplicas]
    code: 200
    answer: {status.observedGeneration: 1, status.replicas: 2, status.updatedReplicas: 2, status.readyReplicas: 1, status.availableReplicas: 1, status.unavailableReplicas: 1, status.terminatingReplicas: 0}
  - PATCH: /api/v1/namespaces/{ns}/pods/{q}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.readyReplicas: 2}
    keep: [status.observedGeneration, status.replicas, status.updatedReplicas, status.readyReplicas, status.availableReplicas, status.unavailableReplicas, status.terminatingReplicas]
    code: 200
    answer: {status.observedGeneration: 1, status.replicas: 2, status.updatedReplicas: 2, status.readyReplicas: 2, status.availableReplicas: 2, status.unavailableReplicas: null, status.terminatingReplicas: 0}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until:
      status.conditions.*.reason: [MinimumReplicasAvailable, NewReplicaSetAvailable]
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [Available, Progressing]
      status.conditions.*.status: ['True', 'True']
      status.conditions.*.reason: [MinimumReplicasAvailable, NewReplicaSetAvailable]
- scene: with maxSurge only, a new pod comes first, and an old one goes once it is ready
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        strategy:
          rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - PATCH: /api/v1/namespaces/{ns}/pods/{q}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.availableReplicas: 2}
    keep: [status.availableReplicas]
    code: 200
    answer: {status.availableReplicas: 2}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec:
        template:
          metadata:
            labels: {v: '2'}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=2
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    save: {n: items.0.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=1
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    hold: 0.5
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{n}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=1
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=2
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
- scene: with maxUnavailable only, an old pod goes first
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        strategy:
          rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - PATCH: /api/v1/namespaces/{ns}/pods/{q}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.availableReplicas: 2}
    keep: [status.availableReplicas]
    code: 200
    answer: {status.availableReplicas: 2}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec:
        template:
          metadata:
            labels: {v: '2'}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=1
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=2
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    save: {n: items.0.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=1
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    hold: 0.5
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{n}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=2
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=1
    until:
      items.*.metadata.labels.app: []
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: []
- scene: old pods that are not ready are removed first of all in a rolling update
  steps:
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
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        strategy:
          rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name, r: items.2.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - PATCH: /api/v1/namespaces/{ns}/pods/{q}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.availableReplicas: 2}
    keep: [status.availableReplicas]
    code: 200
    answer: {status.availableReplicas: 2}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec:
        template:
          metadata:
            labels: {v: '2'}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - GET: /api/v1/namespaces/{ns}/pods/{r}
    until: {code: 404}
    code: 404
    reason: NotFound
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=1
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    hold: 0.5
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=2
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
- scene: Recreate makes new pods only when all old ones are gone
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata: {name: 'n1-{ns}'}
      spec:
        taints:
        - {key: example.com/mine, effect: NoSchedule}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'n1-{ns}'}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        strategy: {type: Recreate}
    keep: [spec.strategy]
    code: 201
    answer:
      spec.strategy: {type: Recreate}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - POST: /api/v1/namespaces/{ns}/pods/{p}/binding
    body:
      apiVersion: v1
      kind: Binding
      metadata: {name: '{p}'}
      target: {kind: Node, name: 'n1-{ns}'}
    keep: [status]
    code: 201
    answer: {status: Success}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec:
        template:
          metadata:
            labels: {v: '2'}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - GET: /api/v1/namespaces/{ns}/pods/{p}
    until: {metadata.deletionTimestamp: '*'}
    keep: [metadata.labels.v]
    code: 200
    answer: {metadata.labels.v: '1'}
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=2
    until:
      items.*.metadata.labels.app: []
    keep: [items.*.metadata.labels.app]
    hold: 0.5
    code: 200
    answer:
      items.*.metadata.labels.app: []
  - DELETE: /api/v1/namespaces/{ns}/pods/{p}?gracePeriodSeconds=0
    keep: [kind]
    code: 200
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=2
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods/{p}?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/n1-{ns}'}
- scene: another update in the middle of one gives up the unfinished version
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        strategy:
          rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - PATCH: /api/v1/namespaces/{ns}/pods/{q}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.availableReplicas: 2}
    keep: [status.availableReplicas]
    code: 200
    answer: {status.availableReplicas: 2}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec:
        template:
          metadata:
            labels: {v: '2'}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=2
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec:
        template:
          metadata:
            labels: {v: '3'}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 3}
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=3
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=2
    until:
      items.*.metadata.labels.app: []
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: []
  - GET: /api/v1/namespaces/{ns}/pods?labelSelector=v=1
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
- scene: pausing and resuming are told in the Progressing condition
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 0
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until:
      status.conditions.*.reason: [MinimumReplicasAvailable, NewReplicaSetAvailable]
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [Available, Progressing]
      status.conditions.*.status: ['True', 'True']
      status.conditions.*.reason: [MinimumReplicasAvailable, NewReplicaSetAvailable]
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec: {paused: true}
    keep: [spec.paused]
    code: 200
    answer: {spec.paused: true}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.observedGeneration: 2}
    keep: [status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.reason: [MinimumReplicasAvailable, DeploymentPaused]
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec:
        template:
          metadata:
            labels: {v: '2'}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 3}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.observedGeneration: 3}
    keep: [status.conditions.*.reason, status.conditions.*.status]
    code: 200
    answer:
      status.conditions.*.reason: [MinimumReplicasAvailable, DeploymentPaused]
      status.conditions.*.status: ['True', Unknown]
- scene: each new template is the next revision, other changes are not
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 0
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {metadata.annotations.deployment\.kubernetes\.io/revision: '1'}
    keep: [metadata.annotations]
    code: 200
    answer:
      metadata.annotations: {deployment.kubernetes.io/revision: '1'}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec: {replicas: 1}
    keep: [spec.replicas]
    code: 200
    answer: {spec.replicas: 1}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.observedGeneration: 2}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    keep: [metadata.annotations]
    code: 200
    answer:
      metadata.annotations: {deployment.kubernetes.io/revision: '1'}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec:
        template:
          metadata:
            labels: {v: '2'}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 3}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {metadata.annotations.deployment\.kubernetes\.io/revision: '2'}
    keep: [metadata.annotations]
    code: 200
    answer:
      metadata.annotations: {deployment.kubernetes.io/revision: '2'}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets?labelSelector=v=2
    until:
      items.*.spec.replicas: [1]
    keep: [items.0.metadata.annotations]
    code: 200
    answer:
      items.0.metadata.annotations: {deployment.kubernetes.io/desired-replicas: '1', deployment.kubernetes.io/max-replicas: '2', deployment.kubernetes.io/revision: '2'}
- scene: going back to an earlier template uses its ReplicaSet again, as the newest revision
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    until:
      items.*.spec.replicas: [1]
    save: {first: items.0.metadata.name}
    keep: [items.*.spec.replicas]
    code: 200
    answer:
      items.*.spec.replicas: [1]
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec:
        template:
          metadata:
            labels: {v: '2'}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets?labelSelector=v=2
    until:
      items.*.spec.replicas: [1]
    keep: [items.*.spec.replicas]
    code: 200
    answer:
      items.*.spec.replicas: [1]
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec:
        template:
          metadata:
            labels: {v: '1'}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 3}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets?labelSelector=v=1
    until:
      items.*.spec.replicas: [1]
    keep: [items.*.spec.replicas]
    code: 200
    answer:
      items.*.spec.replicas: [1]
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets/{first}
    until: {metadata.annotations.deployment\.kubernetes\.io/revision: '3'}
    keep: [spec.replicas, metadata.annotations]
    code: 200
    answer:
      spec.replicas: 1
      metadata.annotations: {deployment.kubernetes.io/desired-replicas: '1', deployment.kubernetes.io/max-replicas: '2', deployment.kubernetes.io/revision: '3', deployment.kubernetes.io/revision-history: '1'}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {metadata.annotations.deployment\.kubernetes\.io/revision: '3'}
    keep: [metadata.annotations]
    code: 200
    answer:
      metadata.annotations: {deployment.kubernetes.io/revision: '3'}
- scene: annotations of the Deployment, such as the cause of a change, go to its ReplicaSet
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: web
        annotations: {kubernetes.io/change-cause: first, kubectl.kubernetes.io/last-applied-configuration: '{}'}
      spec:
        replicas: 0
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.annotations]
    code: 201
    answer:
      metadata.annotations: {kubectl.kubernetes.io/last-applied-configuration: '{}', kubernetes.io/change-cause: first}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    until:
      items.*.spec.replicas: [0]
    keep: [items.0.metadata.annotations]
    code: 200
    answer:
      items.0.metadata.annotations: {deployment.kubernetes.io/desired-replicas: '0', deployment.kubernetes.io/max-replicas: '0', deployment.kubernetes.io/revision: '1', kubernetes.io/change-cause: first}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      metadata:
        annotations: {kubernetes.io/change-cause: second}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    until: {items.0.metadata.annotations.kubernetes\.io/change-cause: second}
    keep: [items.*.spec.replicas]
    code: 200
    answer:
      items.*.spec.replicas: [0]
- scene: old ReplicaSets beyond revisionHistoryLimit are deleted once the Deployment is complete
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 0
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        revisionHistoryLimit: 0
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    until:
      items.*.metadata.labels.v: ['1']
    keep: [items.*.metadata.labels.v]
    code: 200
    answer:
      items.*.metadata.labels.v: ['1']
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec:
        template:
          metadata:
            labels: {v: '2'}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    until:
      items.*.metadata.labels.v: ['2']
    keep: [items.*.metadata.labels.v]
    code: 200
    answer:
      items.*.metadata.labels.v: ['2']
- scene: a rollout that makes no progress within its deadline says so, and recovers
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        progressDeadlineSeconds: 1
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until:
      status.conditions.*.reason: [MinimumReplicasUnavailable, ProgressDeadlineExceeded]
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [Available, Progressing]
      status.conditions.*.status: ['False', 'False']
      status.conditions.*.reason: [MinimumReplicasUnavailable, ProgressDeadlineExceeded]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until:
      status.conditions.*.reason: [MinimumReplicasAvailable, NewReplicaSetAvailable]
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [Available, Progressing]
      status.conditions.*.status: ['True', 'True']
      status.conditions.*.reason: [MinimumReplicasAvailable, NewReplicaSetAvailable]
- scene: observedGeneration tells that a change was seen
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 0
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.generation]
    code: 201
    answer: {metadata.generation: 1}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.observedGeneration: 1}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 1}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec: {replicas: 1}
    keep: [spec.replicas]
    code: 200
    answer: {spec.replicas: 1}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.observedGeneration: 2}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      metadata:
        labels: {a: b}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
- scene: events tell of each scaling of a ReplicaSet
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    until:
      items.*.spec.replicas: [1]
    keep: [items.*.spec.replicas]
    code: 200
    answer:
      items.*.spec.replicas: [1]
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec: {replicas: 3}
    keep: [spec.replicas]
    code: 200
    answer: {spec.replicas: 3}
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=involvedObject.kind=Deployment
    until:
      items.*.reason: [ScalingReplicaSet, ScalingReplicaSet]
    keep: [items.*.reason, items.*.type, items.*.source.component, items.*.involvedObject.apiVersion]
    code: 200
    answer:
      items.*.reason: [ScalingReplicaSet, ScalingReplicaSet]
      items.*.type: [Normal, Normal]
      items.*.source.component: [deployment-controller, deployment-controller]
      items.*.involvedObject.apiVersion: [apps/v1, apps/v1]
- scene: when the name of its ReplicaSet is taken a Deployment counts a collision and finds another
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 0
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    until:
      items.*.spec.replicas: [0]
    save: {name: items.0.metadata.name}
    keep: [items.*.spec.replicas]
    code: 200
    answer:
      items.*.spec.replicas: [0]
  - DELETE: /apis/apps/v1/namespaces/{ns}/deployments/web?propagationPolicy=Orphan
    keep: [kind]
    code: 200
    answer: {kind: Deployment}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {code: 404}
    code: 404
    reason: NotFound
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets/{name}
    until: {metadata.ownerReferences: null}
    keep: [spec.replicas]
    code: 200
    answer: {spec.replicas: 0}
  - DELETE: /apis/apps/v1/namespaces/{ns}/replicasets/{name}
    keep: [kind]
    code: 200
    answer: {kind: Status}
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: '{name}'}
      spec:
        replicas: 0
        selector:
          matchLabels: {app: other}
        template:
          metadata:
            labels: {app: other}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [spec.replicas]
    code: 201
    answer: {spec.replicas: 0}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 0
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    until: {status.collisionCount: 1}
    keep: [status.collisionCount]
    code: 200
    answer: {status.collisionCount: 1}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets?labelSelector=app=web
    until:
      items.*.metadata.ownerReferences.0.kind: [Deployment]
    keep: [items.*.spec.replicas]
    code: 200
    answer:
      items.*.spec.replicas: [0]
- scene: a ReplicaSet scaled by hand is set right by its Deployment
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    until:
      items.*.spec.replicas: [1]
    save: {name: items.0.metadata.name}
    keep: [items.*.spec.replicas]
    code: 200
    answer:
      items.*.spec.replicas: [1]
  - PATCH: /apis/apps/v1/namespaces/{ns}/replicasets/{name}
    body:
      spec: {replicas: 4}
    keep: [spec.replicas]
    code: 200
    answer: {spec.replicas: 4}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets
    until:
      items.*.spec.replicas: [1]
    keep: [items.*.spec.replicas]
    code: 200
    answer:
      items.*.spec.replicas: [1]
- scene: the scale subresource of a Deployment shows replicas and selector and takes new replicas
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web/scale
    until: {status.replicas: 1}
    save: {version: metadata.resourceVersion}
    keep: [apiVersion, kind, metadata.name, spec, status]
    code: 200
    answer:
      apiVersion: autoscaling/v1
      kind: Scale
      metadata.name: web
      spec: {replicas: 1}
      status: {replicas: 1, selector: app=web}
  - PUT: /apis/apps/v1/namespaces/{ns}/deployments/web/scale
    body:
      apiVersion: autoscaling/v1
      kind: Scale
      metadata: {name: web, namespace: '{ns}'}
      spec: {replicas: 2}
    keep: [spec]
    code: 200
    answer:
      spec: {replicas: 2}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    keep: [spec.replicas, metadata.generation]
    code: 200
    answer: {spec.replicas: 2, metadata.generation: 2}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web/scale
    body:
      spec: {replicas: 0}
    keep: [spec]
    code: 200
    answer:
      spec: {}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web/scale
    body:
      spec: {replicas: -1}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.replicas}
  - PUT: /apis/apps/v1/namespaces/{ns}/deployments/web/scale
    body:
      apiVersion: autoscaling/v1
      kind: Scale
      metadata: {name: web, namespace: '{ns}', resourceVersion: '{version}'}
      spec: {replicas: 2}
    code: 409
    reason: Conflict
  - {GET: '/apis/apps/v1/namespaces/{ns}/deployments/none/scale', code: 404, reason: NotFound}
- scene: a bare pod that matches is adopted and counts
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: stray
        labels: {app: web}
      spec:
        schedulerName: by-hand
        containers:
        - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: stray}
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods/stray
    until: {metadata.ownerReferences.0.name: set}
    keep: [metadata.ownerReferences]
    code: 200
    answer:
      metadata.ownerReferences:
      - {apiVersion: apps/v1, kind: ReplicaSet, name: set, uid: '*', controller: true, blockOwnerDeletion: true}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    hold: 0.5
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
- scene: a pod of another owner is not adopted
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: boss}
    save: {boss: metadata.uid}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: boss}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: theirs
        labels: {app: web}
        ownerReferences:
        - {apiVersion: v1, kind: ConfigMap, name: boss, uid: '{boss}', controller: true}
      spec:
        schedulerName: by-hand
        containers:
        - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: theirs}
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - GET: /api/v1/namespaces/{ns}/pods/theirs
    keep: [metadata.ownerReferences.*.kind]
    code: 200
    answer:
      metadata.ownerReferences.*.kind: [ConfigMap]
- scene: a failed pod stays to be looked at while another takes its place
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Failed
        containerStatuses:
        - name: app
          image: app:1
          imageID: ''
          ready: false
          restartCount: 0
          state:
            terminated: {exitCode: 1, startedAt: '2024-01-01T00:00:00Z', finishedAt: '2024-01-01T00:00:00Z'}
    until: {status.phase: Failed}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Failed}
  - GET: /api/v1/namespaces/{ns}/pods?fieldSelector=status.phase=Pending
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - GET: /api/v1/namespaces/{ns}/pods/{p}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Failed}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets/set
    until: {status.observedGeneration: 1}
    keep: [status.replicas]
    code: 200
    answer: {status.replicas: 1}
- scene: pods that are not ready are deleted first
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets/set
    until: {status.readyReplicas: 1}
    keep: [status.replicas]
    code: 200
    answer: {status.replicas: 2}
  - PATCH: /apis/apps/v1/namespaces/{ns}/replicasets/set
    body:
      spec: {replicas: 1}
    keep: [spec.replicas]
    code: 200
    answer: {spec.replicas: 1}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - GET: /api/v1/namespaces/{ns}/pods/{p}
    until: {metadata.deletionTimestamp: null}
    keep: [metadata.labels.app]
    code: 200
    answer: {metadata.labels.app: web}
- scene: a deletion cost that is no number is refused
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: cheap
        annotations: {controller.kubernetes.io/pod-deletion-cost: cheap}
      spec:
        schedulerName: by-hand
        containers:
        - {name: app, image: 'app:1'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'metadata.annotations[controller.kubernetes.io/pod-deletion-cost]'}
- scene: pods that have been ready for less time are deleted first
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2000-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - PATCH: /api/v1/namespaces/{ns}/pods/{q}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2026-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /apis/apps/v1/namespaces/{ns}/replicasets/set
    until: {status.readyReplicas: 2}
    keep: [status.replicas]
    code: 200
    answer: {status.replicas: 2}
  - PATCH: /apis/apps/v1/namespaces/{ns}/replicasets/set
    body:
      spec: {replicas: 1}
    keep: [spec.replicas]
    code: 200
    answer: {spec.replicas: 1}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - GET: /api/v1/namespaces/{ns}/pods/{p}
    until: {metadata.deletionTimestamp: null}
    keep: [metadata.labels.app]
    code: 200
    answer: {metadata.labels.app: web}
- scene: pods without a node are deleted before those that have one
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata: {name: 'n1-{ns}'}
      spec:
        taints:
        - {key: example.com/mine, effect: NoSchedule}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'n1-{ns}'}
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
            terminationGracePeriodSeconds: 0
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - POST: /api/v1/namespaces/{ns}/pods/{p}/binding
    body:
      apiVersion: v1
      kind: Binding
      metadata: {name: '{p}'}
      target: {kind: Node, name: 'n1-{ns}'}
    keep: [status]
    code: 201
    answer: {status: Success}
  - GET: /api/v1/namespaces/{ns}/pods/{p}
    until: {spec.nodeName: 'n1-{ns}'}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - PATCH: /apis/apps/v1/namespaces/{ns}/replicasets/set
    body:
      spec: {replicas: 1}
    keep: [spec.replicas]
    code: 200
    answer: {spec.replicas: 1}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - GET: /api/v1/namespaces/{ns}/pods/{p}
    until: {metadata.deletionTimestamp: null}
    keep: [metadata.labels.app]
    code: 200
    answer: {metadata.labels.app: web}
  after:
  - {DELETE: '/api/v1/nodes/n1-{ns}'}
- scene: bad Deployments are refused, each field by name
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: -1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.replicas}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: other, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.template.metadata.labels}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
            restartPolicy: Never
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: spec.template.spec.restartPolicy}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        strategy:
          rollingUpdate: {maxSurge: 0, maxUnavailable: 0}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.strategy.rollingUpdate.maxUnavailable}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        strategy:
          rollingUpdate: {maxSurge: x, maxUnavailable: 1}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.strategy.rollingUpdate.maxSurge}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        strategy:
          rollingUpdate: {maxSurge: 1, maxUnavailable: 101%}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.strategy.rollingUpdate.maxUnavailable}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        strategy:
          type: Recreate
          rollingUpdate: {maxSurge: 1}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.strategy.rollingUpdate}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        minReadySeconds: -1
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.minReadySeconds}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        progressDeadlineSeconds: 5
        minReadySeconds: 5
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.progressDeadlineSeconds}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector: {}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.selector}
  - POST: /apis/apps/v1/namespaces/{ns}/deployments
    body:
      apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web, v: '1'}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
        revisionHistoryLimit: -1
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.revisionHistoryLimit}
- scene: a disruption budget counts healthy pods and the disruptions it allows
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - PATCH: /api/v1/namespaces/{ns}/pods/{q}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - POST: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets
    body:
      apiVersion: policy/v1
      kind: PodDisruptionBudget
      metadata: {name: guard}
      spec:
        selector:
          matchLabels: {app: web}
        minAvailable: 1
    keep: [spec, metadata.generation]
    code: 201
    answer:
      spec:
        minAvailable: 1
        selector:
          matchLabels: {app: web}
      metadata.generation: 1
  - GET: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets/guard
    until: {status.disruptionsAllowed: 1}
    keep: [status]
    code: 200
    answer:
      status:
        observedGeneration: 1
        disruptionsAllowed: 1
        currentHealthy: 2
        desiredHealthy: 1
        expectedPods: 2
        conditions:
        - {type: DisruptionAllowed, status: 'True', observedGeneration: 1, lastTransitionTime: '*', reason: SufficientPods, message: ''}
- scene: a disruption budget with too few healthy pods allows none and says why
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - POST: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets
    body:
      apiVersion: policy/v1
      kind: PodDisruptionBudget
      metadata: {name: guard}
      spec:
        selector:
          matchLabels: {app: web}
        minAvailable: 1
    keep: [spec, metadata.generation]
    code: 201
    answer:
      spec:
        minAvailable: 1
        selector:
          matchLabels: {app: web}
      metadata.generation: 1
  - GET: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets/guard
    until: {status.currentHealthy: 1}
    keep: [status]
    code: 200
    answer:
      status:
        observedGeneration: 1
        disruptionsAllowed: 0
        currentHealthy: 1
        desiredHealthy: 1
        expectedPods: 2
        conditions:
        - {type: DisruptionAllowed, status: 'False', observedGeneration: 1, lastTransitionTime: '*', reason: InsufficientPods, message: ''}
- scene: an allowed eviction deletes the pod and uses up the budget
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - PATCH: /api/v1/namespaces/{ns}/pods/{q}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - POST: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets
    body:
      apiVersion: policy/v1
      kind: PodDisruptionBudget
      metadata: {name: guard}
      spec:
        selector:
          matchLabels: {app: web}
        maxUnavailable: 1
    keep: [spec, metadata.generation]
    code: 201
    answer:
      spec:
        selector:
          matchLabels: {app: web}
        maxUnavailable: 1
      metadata.generation: 1
  - GET: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets/guard
    until: {status.disruptionsAllowed: 1}
    keep: [status.currentHealthy, status.desiredHealthy, status.disruptionsAllowed, status.expectedPods]
    code: 200
    answer: {status.currentHealthy: 2, status.desiredHealthy: 1, status.disruptionsAllowed: 1, status.expectedPods: 2}
  - POST: /api/v1/namespaces/{ns}/pods/{p}/eviction
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: '{p}'}
    keep: [status, kind]
    code: 201
    answer: {status: Success, kind: Status}
  - GET: /api/v1/namespaces/{ns}/pods/{p}
    until: {code: 404}
    code: 404
    reason: NotFound
  - POST: /api/v1/namespaces/{ns}/pods/{q}/eviction
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: '{q}'}
    code: 429
    reason: TooManyRequests
    causes:
    - {reason: DisruptionBudget, field: null}
  - GET: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets/guard
    until: {status.currentHealthy: 1}
    keep: [status.currentHealthy, status.desiredHealthy, status.disruptionsAllowed, status.expectedPods]
    code: 200
    answer: {status.currentHealthy: 1, status.desiredHealthy: 1, status.disruptionsAllowed: 0, status.expectedPods: 2}
- scene: minAvailable as a percentage is rounded up
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 3
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web, web]
    keep: [items.*.metadata.labels.app]
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web, web]
  - POST: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets
    body:
      apiVersion: policy/v1
      kind: PodDisruptionBudget
      metadata: {name: guard}
      spec:
        selector:
          matchLabels: {app: web}
        minAvailable: 50%
    keep: [spec, metadata.generation]
    code: 201
    answer:
      spec:
        minAvailable: 50%
        selector:
          matchLabels: {app: web}
      metadata.generation: 1
  - GET: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets/guard
    until: {status.expectedPods: 3}
    keep: [status.currentHealthy, status.desiredHealthy, status.disruptionsAllowed, status.expectedPods]
    code: 200
    answer: {status.currentHealthy: 0, status.desiredHealthy: 2, status.disruptionsAllowed: 0, status.expectedPods: 3}
- scene: a pending or finished pod may always be evicted
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - POST: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets
    body:
      apiVersion: policy/v1
      kind: PodDisruptionBudget
      metadata: {name: guard}
      spec:
        selector:
          matchLabels: {app: web}
        maxUnavailable: 0
    keep: [spec, metadata.generation]
    code: 201
    answer:
      spec:
        selector:
          matchLabels: {app: web}
        maxUnavailable: 0
      metadata.generation: 1
  - GET: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets/guard
    until: {status.expectedPods: 2}
    keep: [status.currentHealthy, status.desiredHealthy, status.disruptionsAllowed, status.expectedPods]
    code: 200
    answer: {status.currentHealthy: 0, status.desiredHealthy: 2, status.disruptionsAllowed: 0, status.expectedPods: 2}
  - POST: /api/v1/namespaces/{ns}/pods/{p}/eviction
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: '{p}'}
    keep: [status]
    code: 201
    answer: {status: Success}
  - PATCH: /api/v1/namespaces/{ns}/pods/{q}/status
    body:
      status:
        phase: Failed
        containerStatuses:
        - name: app
          image: app:1
          imageID: ''
          ready: false
          restartCount: 0
          state:
            terminated: {exitCode: 1, startedAt: '2024-01-01T00:00:00Z', finishedAt: '2024-01-01T00:00:00Z'}
    until: {status.phase: Failed}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Failed}
  - POST: /api/v1/namespaces/{ns}/pods/{q}/eviction
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: '{q}'}
    keep: [status]
    code: 201
    answer: {status: Success}
- scene: a running pod that is not ready may go while enough others are healthy
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - PATCH: /api/v1/namespaces/{ns}/pods/{q}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'False', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - POST: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets
    body:
      apiVersion: policy/v1
      kind: PodDisruptionBudget
      metadata: {name: guard}
      spec:
        selector:
          matchLabels: {app: web}
        minAvailable: 1
    keep: [spec, metadata.generation]
    code: 201
    answer:
      spec:
        minAvailable: 1
        selector:
          matchLabels: {app: web}
      metadata.generation: 1
  - GET: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets/guard
    until: {status.currentHealthy: 1}
    keep: [status.currentHealthy, status.desiredHealthy, status.disruptionsAllowed, status.expectedPods]
    code: 200
    answer: {status.currentHealthy: 1, status.desiredHealthy: 1, status.disruptionsAllowed: 0, status.expectedPods: 2}
  - POST: /api/v1/namespaces/{ns}/pods/{p}/eviction
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: '{p}'}
    code: 429
    reason: TooManyRequests
    causes:
    - {reason: DisruptionBudget, field: null}
  - POST: /api/v1/namespaces/{ns}/pods/{q}/eviction
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: '{q}'}
    keep: [status]
    code: 201
    answer: {status: Success}
- scene: a pod in two budgets cannot be evicted
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - PATCH: /api/v1/namespaces/{ns}/pods/{q}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - POST: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets
    body:
      apiVersion: policy/v1
      kind: PodDisruptionBudget
      metadata: {name: guard}
      spec:
        selector:
          matchLabels: {app: web}
        minAvailable: 0
    keep: [spec, metadata.generation]
    code: 201
    answer:
      spec:
        minAvailable: 0
        selector:
          matchLabels: {app: web}
      metadata.generation: 1
  - POST: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets
    body:
      apiVersion: policy/v1
      kind: PodDisruptionBudget
      metadata: {name: second}
      spec:
        selector:
          matchLabels: {app: web}
        minAvailable: 0
    keep: [spec, metadata.generation]
    code: 201
    answer:
      spec:
        minAvailable: 0
        selector:
          matchLabels: {app: web}
      metadata.generation: 1
  - GET: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets/guard
    until: {status.currentHealthy: 2}
    keep: [status.currentHealthy, status.desiredHealthy, status.disruptionsAllowed, status.expectedPods]
    code: 200
    answer: {status.currentHealthy: 2, status.desiredHealthy: 0, status.disruptionsAllowed: 2, status.expectedPods: 2}
  - POST: /api/v1/namespaces/{ns}/pods/{p}/eviction
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: '{p}'}
    code: 500
    reason: null
  - GET: /api/v1/namespaces/{ns}/pods/{p}
    until: {metadata.deletionTimestamp: null}
    keep: [metadata.labels.app]
    code: 200
    answer: {metadata.labels.app: web}
- scene: an eviction may be tried without effect
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 2
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web, web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name, q: items.1.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web, web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - PATCH: /api/v1/namespaces/{ns}/pods/{q}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - POST: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets
    body:
      apiVersion: policy/v1
      kind: PodDisruptionBudget
      metadata: {name: guard}
      spec:
        selector:
          matchLabels: {app: web}
        minAvailable: 1
    keep: [spec, metadata.generation]
    code: 201
    answer:
      spec:
        minAvailable: 1
        selector:
          matchLabels: {app: web}
      metadata.generation: 1
  - GET: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets/guard
    until: {status.disruptionsAllowed: 1}
    keep: [status.currentHealthy, status.desiredHealthy, status.disruptionsAllowed, status.expectedPods]
    code: 200
    answer: {status.currentHealthy: 2, status.desiredHealthy: 1, status.disruptionsAllowed: 1, status.expectedPods: 2}
  - POST: /api/v1/namespaces/{ns}/pods/{p}/eviction?dryRun=All
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: '{p}'}
    keep: [status]
    code: 201
    answer: {status: Success}
  - GET: /api/v1/namespaces/{ns}/pods/{p}
    until: {metadata.deletionTimestamp: null}
    keep: [metadata.labels.app]
    code: 200
    answer: {metadata.labels.app: web}
  - GET: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets/guard
    until: {status.disruptionsAllowed: 1}
    keep: [status.currentHealthy, status.desiredHealthy, status.disruptionsAllowed, status.expectedPods]
    code: 200
    answer: {status.currentHealthy: 2, status.desiredHealthy: 1, status.disruptionsAllowed: 1, status.expectedPods: 2}
  - POST: /api/v1/namespaces/{ns}/pods/{p}/eviction
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: '{p}'}
      deleteOptions:
        dryRun: [All]
    keep: [status]
    code: 201
    answer: {status: Success}
  - GET: /api/v1/namespaces/{ns}/pods/{p}
    until: {metadata.deletionTimestamp: null}
    keep: [metadata.labels.app]
    code: 200
    answer: {metadata.labels.app: web}
- scene: an empty selector guards every pod of the namespace, none at all guards nothing
  steps:
  - POST: /apis/apps/v1/namespaces/{ns}/replicasets
    body:
      apiVersion: apps/v1
      kind: ReplicaSet
      metadata: {name: set}
      spec:
        replicas: 1
        selector:
          matchLabels: {app: web}
        template:
          metadata:
            labels: {app: web}
          spec:
            schedulerName: by-hand
            containers:
            - {name: app, image: 'app:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: set}
  - GET: /api/v1/namespaces/{ns}/pods
    until:
      items.*.metadata.labels.app: [web]
    keep: [items.*.metadata.labels.app]
    save: {p: items.0.metadata.name}
    code: 200
    answer:
      items.*.metadata.labels.app: [web]
  - PATCH: /api/v1/namespaces/{ns}/pods/{p}/status
    body:
      status:
        phase: Running
        conditions:
        - {type: Ready, status: 'True', lastTransitionTime: '2024-01-01T00:00:00Z'}
    until: {status.phase: Running}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - POST: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets
    body:
      apiVersion: policy/v1
      kind: PodDisruptionBudget
      metadata: {name: guard}
      spec:
        selector: {}
        minAvailable: 1
    keep: [spec, metadata.generation]
    code: 201
    answer:
      spec:
        minAvailable: 1
        selector: {}
      metadata.generation: 1
  - GET: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets/guard
    until: {status.currentHealthy: 1}
    keep: [status.currentHealthy, status.desiredHealthy, status.disruptionsAllowed, status.expectedPods]
    code: 200
    answer: {status.currentHealthy: 1, status.desiredHealthy: 1, status.disruptionsAllowed: 0, status.expectedPods: 1}
  - POST: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets
    body:
      apiVersion: policy/v1
      kind: PodDisruptionBudget
      metadata: {name: nothing}
      spec: {minAvailable: 1}
    keep: [spec]
    code: 201
    answer:
      spec: {minAvailable: 1}
  - GET: /apis/policy/v1/namespaces/{ns}/poddisruptionbudgets/nothing
    until: {status.observedGeneration: 1}
    keep: [status.currentHealthy, status.desiredHealthy, status.disruptionsAllowed, status.expectedPods]
    code: 200
    answer: {status.currentHealthy: 0, status.desiredHealthy: 1, status.disruptionsAllowed: 0, status.expectedPods: 0}
