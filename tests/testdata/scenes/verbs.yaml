- scene: a created object gets a uid, a creation time and a resourceVersion, and reads back the same
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: settings
        labels: {app: web}
        annotations: {note: one line}
      data: {color: blue}
    until: {metadata.uid: '*', metadata.resourceVersion: '*', metadata.creationTimestamp: '*', metadata.generation: null}
    save: {uid: metadata.uid, rv: metadata.resourceVersion}
    code: 201
    answer:
      kind: ConfigMap
      apiVersion: v1
      metadata:
        name: settings
        namespace: '{ns}'
        uid: '*'
        resourceVersion: '*'
        creationTimestamp: '*'
        labels: {app: web}
        annotations: {note: one line}
      data: {color: blue}
  - GET: /api/v1/namespaces/{ns}/configmaps/settings
    until: {metadata.uid: '{uid}', metadata.resourceVersion: '{rv}'}
    code: 200
    answer:
      kind: ConfigMap
      apiVersion: v1
      metadata:
        name: settings
        namespace: '{ns}'
        uid: '*'
        resourceVersion: '*'
        creationTimestamp: '*'
        labels: {app: web}
        annotations: {note: one line}
      data: {color: blue}
- scene: a long generateName is cut so that the name still fits
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {generateName: aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggghhhhhhhhhh-}
    save: {name: metadata.name}
    keep: [kind]
    code: 201
    answer: {kind: ConfigMap}
  - GET: /api/v1/namespaces/{ns}/configmaps?fieldSelector=metadata.name={name}
    keep: [items.*.metadata.generateName]
    code: 200
    answer:
      items.*.metadata.generateName: [aaaaaaaaaabbbbbbbbbbccccccccccddddddddddeeeeeeeeeeffffffffffgggggggggghhhhhhhhhh-]
- scene: the namespace comes from the path and a body that names another is refused
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
    keep: [metadata.namespace]
    code: 201
    answer: {metadata.namespace: '{ns}'}
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: b, namespace: default}
    code: 400
    reason: BadRequest
  - PUT: /api/v1/namespaces/{ns}/configmaps/a
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a, namespace: default}
    code: 400
    reason: BadRequest
- scene: apiVersion and kind may be left out of a body but may not be wrong
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      metadata: {name: bare}
      data: {a: b}
    code: 201
    answer:
      kind: ConfigMap
      apiVersion: v1
      metadata: {name: bare, namespace: '{ns}', uid: '*', resourceVersion: '*', creationTimestamp: '*'}
      data: {a: b}
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: other}
    code: 400
    reason: BadRequest
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: apps/v1
      kind: ConfigMap
      metadata: {name: other}
    code: 400
    reason: BadRequest
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      kind: Nonsense
      apiVersion: v1
      metadata: {name: other}
    code: 400
    reason: BadRequest
- scene: bad labels, annotations and finalizers are refused by field
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: a
        labels: {app: two words}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.labels}
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: a
        labels: {a/b/c: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.labels}
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: a
        annotations: {has space: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.annotations}
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: a
        finalizers: [unqualified]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'metadata.finalizers[0]'}
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: a
        labels: {app: '', example.com/tier: Web_1.x}
    keep: [metadata.labels]
    code: 201
    answer:
      metadata.labels: {app: '', example.com/tier: Web_1.x}
- scene: creating in a namespace that does not exist is NotFound
  steps:
  - POST: /api/v1/namespaces/{ns}-nowhere/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
    code: 404
    reason: NotFound
  - GET: /api/v1/namespaces/{ns}-nowhere/configmaps
    until:
      items: []
    keep: [kind]
    code: 200
    answer: {kind: ConfigMapList}
- scene: verbs that a path does not have are MethodNotAllowed
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps/a
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
    code: 405
    reason: MethodNotAllowed
  - PUT: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
    code: 405
    reason: MethodNotAllowed
  - {DELETE: '/api/v1/namespaces?dryRun=All&labelSelector=kubernetes.io/metadata.name={ns}', code: 405, reason: MethodNotAllowed}
  - POST: /api/v1/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a, namespace: '{ns}'}
    code: 405
    reason: MethodNotAllowed
- scene: labels select by equality
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: a
        labels: {app: web, tier: front}
    keep: [metadata.labels]
    code: 201
    answer:
      metadata.labels: {app: web, tier: front}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: b
        labels: {app: web, tier: back}
    keep: [metadata.labels]
    code: 201
    answer:
      metadata.labels: {app: web, tier: back}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: c
        labels: {app: db, size: '3'}
    keep: [metadata.labels]
    code: 201
    answer:
      metadata.labels: {app: db, size: '3'}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: d}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: d}
  - GET: /api/v1/namespaces/{ns}/secrets?labelSelector=app=web
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [a, b]
  - GET: /api/v1/namespaces/{ns}/secrets?labelSelector=app==web,tier=back
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [b]
  - GET: /api/v1/namespaces/{ns}/secrets?labelSelector=app!=web
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [c, d]
  - GET: /api/v1/namespaces/{ns}/secrets?labelSelector=app=nothing
    until:
      items: []
      metadata.resourceVersion: '*'
    keep: [kind, apiVersion]
    code: 200
    answer: {kind: SecretList, apiVersion: v1}
  - GET: /api/v1/namespaces/{ns}/secrets?labelSelector=
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [a, b, c, d]
- scene: a selector that cannot be read is BadRequest
  steps:
  - {GET: '/api/v1/namespaces/{ns}/secrets?labelSelector=app in web', code: 400, reason: BadRequest}
  - {GET: '/api/v1/namespaces/{ns}/secrets?labelSelector=a b', code: 400, reason: BadRequest}
  - {GET: '/api/v1/namespaces/{ns}/secrets?labelSelector=app=two words', code: 400, reason: BadRequest}
  - {GET: '/api/v1/namespaces/{ns}/secrets?fieldSelector=metadata.name', code: 400, reason: BadRequest}
  - {GET: '/api/v1/namespaces/{ns}/secrets?fieldSelector=metadata.labels=a', code: 400, reason: BadRequest}
- scene: every kind selects by metadata.name and metadata.namespace, and by few other fields
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: a}
    keep: [type]
    code: 201
    answer: {type: Opaque}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: b}
      type: example.com/key
    keep: [type]
    code: 201
    answer: {type: example.com/key}
  - GET: /api/v1/namespaces/{ns}/secrets?fieldSelector=metadata.name=a
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [a]
  - GET: /api/v1/secrets?fieldSelector=metadata.namespace={ns}
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [a, b]
  - GET: /api/v1/namespaces/{ns}/secrets?fieldSelector=metadata.name!=a
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [b]
  - GET: /api/v1/namespaces/{ns}/secrets?fieldSelector=type=example.com/key
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [b]
  - {GET: '/api/v1/namespaces/{ns}/configmaps?fieldSelector=type=Opaque', code: 400, reason: BadRequest}
  - {GET: '/apis/apps/v1/namespaces/{ns}/deployments?fieldSelector=spec.replicas=1', code: 400, reason: BadRequest}
- scene: later pages show the collection as it was at the first
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: s1
        labels: {page: 'yes'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: s1}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: s2
        labels: {page: 'yes'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: s2}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: s3
        labels: {page: 'yes'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: s3}
  - GET: /api/v1/namespaces/{ns}/secrets?limit=1
    save: {more: metadata.continue, rv: metadata.resourceVersion}
    keep: [items.*.metadata.name, metadata.remainingItemCount]
    code: 200
    answer:
      items.*.metadata.name: [s1]
      metadata.remainingItemCount: 2
  - DELETE: /api/v1/namespaces/{ns}/secrets/s3
    keep: [status]
    code: 200
    answer: {status: Success}
  - PATCH: /api/v1/namespaces/{ns}/secrets/s2
    body:
      metadata:
        labels: {page: changed}
    keep: [metadata.labels]
    code: 200
    answer:
      metadata.labels: {page: changed}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: s4}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: s4}
  - GET: /api/v1/namespaces/{ns}/secrets?continue={more}
    until: {metadata.resourceVersion: '{rv}'}
    keep: [items.*.metadata.name, items.*.metadata.labels]
    code: 200
    answer:
      items.*.metadata.name: [s2, s3]
      items.*.metadata.labels:
      - {page: 'yes'}
      - {page: 'yes'}
  - GET: /api/v1/namespaces/{ns}/secrets
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [s1, s2, s4]
- scene: pages of a selected list do not count what is left
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: s1
        labels: {page: 'yes'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: s1}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: s2
        labels: {page: 'yes'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: s2}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: s3
        labels: {page: 'yes'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: s3}
  - GET: /api/v1/namespaces/{ns}/secrets?limit=1&labelSelector=page=yes
    save: {more: metadata.continue}
    until: {metadata.continue: '*', metadata.remainingItemCount: null}
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [s1]
  - GET: /api/v1/namespaces/{ns}/secrets?limit=5&labelSelector=page=yes&continue={more}
    until: {metadata.continue: null}
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [s2, s3]
- scene: resourceVersionMatch Exact reads the past and NotOlderThan at least that
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: s1
        labels: {page: 'yes'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: s1}
  - GET: /api/v1/namespaces/{ns}/secrets
    save: {rv: metadata.resourceVersion}
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [s1]
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: s2
        labels: {page: 'yes'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: s2}
  - GET: /api/v1/namespaces/{ns}/secrets?resourceVersion={rv}&resourceVersionMatch=Exact
    until: {metadata.resourceVersion: '{rv}'}
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [s1]
  - GET: /api/v1/namespaces/{ns}/secrets?resourceVersion={rv}&resourceVersionMatch=NotOlderThan
    until: {items.0.metadata.name: s1}
    keep: [kind]
    code: 200
    answer: {kind: SecretList}
  - GET: /api/v1/namespaces/{ns}/secrets?resourceVersionMatch=Exact
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: resourceVersionMatch}
  - GET: /api/v1/namespaces/{ns}/secrets?resourceVersion=0&resourceVersionMatch=Exact
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: resourceVersionMatch}
  - GET: /api/v1/namespaces/{ns}/secrets?resourceVersion={rv}&resourceVersionMatch=Newest
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: resourceVersionMatch}
- scene: a list over all namespaces is sorted by namespace, then by name
  steps:
  - POST: /api/v1/namespaces
    body:
      apiVersion: v1
      kind: Namespace
      metadata: {name: 'a-{ns}'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'a-{ns}'}
  - POST: /api/v1/namespaces
    body:
      apiVersion: v1
      kind: Namespace
      metadata: {name: 'z-{ns}'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'z-{ns}'}
  - POST: /api/v1/namespaces/z-{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: b
        labels: {sorted: '{ns}'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: b}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: c
        labels: {sorted: '{ns}'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: c}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: a10
        labels: {sorted: '{ns}'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a10}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: a2
        labels: {sorted: '{ns}'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a2}
  - POST: /api/v1/namespaces/a-{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: z
        labels: {sorted: '{ns}'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: z}
  - GET: /api/v1/secrets?labelSelector=sorted={ns}
    keep: [items.*.metadata.namespace, items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.namespace: ['a-{ns}', '{ns}', '{ns}', '{ns}', 'z-{ns}']
      items.*.metadata.name: [z, a10, a2, c, b]
  after:
  - {DELETE: '/api/v1/namespaces/a-{ns}'}
  - {DELETE: '/api/v1/namespaces/z-{ns}'}
- scene: an update without a resourceVersion overwrites, where the kind allows it
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: a
        labels: {x: y}
      data: {v: '1', w: '1'}
    keep: [data]
    code: 201
    answer:
      data: {v: '1', w: '1'}
  - PUT: /api/v1/namespaces/{ns}/configmaps/a
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
      data: {v: '2'}
    until: {metadata.labels: null, data.w: null}
    keep: [data]
    code: 200
    answer:
      data: {v: '2'}
  - POST: /apis/coordination.k8s.io/v1/namespaces/{ns}/leases
    body:
      apiVersion: coordination.k8s.io/v1
      kind: Lease
      metadata: {name: a}
      spec: {holderIdentity: x}
    save: {rv: metadata.resourceVersion}
    keep: [spec]
    code: 201
    answer:
      spec: {holderIdentity: x}
  - PUT: /apis/coordination.k8s.io/v1/namespaces/{ns}/leases/a
    body:
      apiVersion: coordination.k8s.io/v1
      kind: Lease
      metadata: {name: a}
      spec: {holderIdentity: y}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.resourceVersion}
  - PUT: /apis/coordination.k8s.io/v1/namespaces/{ns}/leases/a
    body:
      apiVersion: coordination.k8s.io/v1
      kind: Lease
      metadata: {name: a, resourceVersion: '{rv}'}
      spec: {holderIdentity: y}
    keep: [spec]
    code: 200
    answer:
      spec: {holderIdentity: y}
- scene: an immutable config map keeps its data, and stays immutable
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
      data: {v: '1'}
      immutable: true
    keep: [immutable]
    code: 201
    answer: {immutable: true}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body:
      data: {v: '2'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: data}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body: {immutable: false}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: immutable}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body:
      metadata:
        labels: {still: editable}
    keep: [metadata.labels, data]
    code: 200
    answer:
      metadata.labels: {still: editable}
      data: {v: '1'}
  - DELETE: /api/v1/namespaces/{ns}/configmaps/a
    keep: [status]
    code: 200
    answer: {status: Success}
- scene: a secret keeps its type, and stringData wins over data
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: a}
      type: example.com/key
      data: {k: b2xk, other: eA==}
      stringData: {k: new}
    until: {stringData: null}
    keep: [data, type]
    code: 201
    answer:
      data: {k: bmV3, other: eA==}
      type: example.com/key
  - PATCH: /api/v1/namespaces/{ns}/secrets/a
    body:
      stringData: {other: changed}
    keep: [data]
    code: 200
    answer:
      data: {k: bmV3, other: Y2hhbmdlZA==}
  - PATCH: /api/v1/namespaces/{ns}/secrets/a
    body: {type: Opaque}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: type}
- scene: in a merge patch null removes, objects merge and lists are replaced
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
            labels: {app: web}
          spec:
            containers:
            - {name: c, image: nginx}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    type: merge
    body:
      metadata:
        annotations: {a: '1', b: '2'}
      spec:
        template:
          spec:
            containers:
            - {name: other, image: redis}
    keep: [spec.template.spec.containers.*.name, spec.template.metadata.labels]
    code: 200
    answer:
      spec.template.spec.containers.*.name: [other]
      spec.template.metadata.labels: {app: web}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    type: merge
    body:
      metadata:
        annotations: {a: null, c: '3', never: null}
    until: {metadata.annotations.a: null, metadata.annotations.never: null}
    keep: [metadata.annotations.b, metadata.annotations.c]
    code: 200
    answer: {metadata.annotations.b: '2', metadata.annotations.c: '3'}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    type: merge
    body:
      spec: {replicas: null, strategy: null}
    keep: [spec.replicas, spec.strategy]
    code: 200
    answer:
      spec.replicas: 1
      spec.strategy:
        type: RollingUpdate
        rollingUpdate: {maxUnavailable: 25%, maxSurge: 25%}
- scene: $patch delete takes one item out and $patch replace puts a list in place of the old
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
            labels: {app: web}
          spec:
            containers:
            - name: web
              image: nginx:1
              env:
              - {name: A, value: '1'}
              - {name: B, value: '2'}
              ports:
              - {containerPort: 80, name: http}
              volumeMounts:
              - {name: data, mountPath: /data}
            - {name: log, image: 'fluentd:1'}
            volumes:
            - name: data
              emptyDir: {}
            tolerations:
            - {key: a, operator: Exists}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    type: strategic
    body:
      spec:
        template:
          spec:
            containers:
            - {name: log, $patch: delete}
    keep: [spec.template.spec.containers.*.name]
    code: 200
    answer:
      spec.template.spec.containers.*.name: [web]
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    type: strategic
    body:
      spec:
        template:
          spec:
            containers:
            - name: web
              env:
              - {$patch: replace}
              - {name: Z, value: '9'}
    keep: [spec.template.spec.containers.0.env]
    code: 200
    answer:
      spec.template.spec.containers.0.env:
      - {name: Z, value: '9'}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    type: strategic
    body:
      spec:
        template:
          metadata:
            labels: {$patch: replace, app: web, only: this}
    keep: [spec.template.metadata.labels]
    code: 200
    answer:
      spec.template.metadata.labels: {app: web, only: this}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    type: strategic
    body:
      spec:
        template:
          spec:
            nodeSelector: {$patch: delete}
            containers:
            - {name: web, env: null}
    until: {spec.template.spec.containers.0.env: null}
    keep: [spec.template.spec.containers.*.name]
    code: 200
    answer:
      spec.template.spec.containers.*.name: [web]
- scene: $retainKeys clears what the chosen strategy does not use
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
            labels: {app: web}
          spec:
            containers:
            - {name: c, image: nginx}
    keep: [spec.strategy]
    code: 201
    answer:
      spec.strategy:
        type: RollingUpdate
        rollingUpdate: {maxUnavailable: 25%, maxSurge: 25%}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    type: strategic
    body:
      spec:
        strategy: {type: Recreate}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.strategy.rollingUpdate}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    type: strategic
    body:
      spec:
        strategy:
          $retainKeys: [type]
          type: Recreate
    until: {spec.strategy.rollingUpdate: null}
    keep: [spec.strategy]
    code: 200
    answer:
      spec.strategy: {type: Recreate}
- scene: $deleteFromPrimitiveList takes single values out of a list
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: a
        finalizers: [example.com/a, example.com/b]
    keep: [metadata.finalizers]
    code: 201
    answer:
      metadata.finalizers: [example.com/a, example.com/b]
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    type: strategic
    body:
      metadata:
        finalizers: [example.com/b, example.com/c]
    keep: [metadata.finalizers]
    code: 200
    answer:
      metadata.finalizers: [example.com/a, example.com/b, example.com/c]
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    type: strategic
    body:
      metadata:
        $deleteFromPrimitiveList/finalizers: [example.com/a, example.com/none]
    keep: [metadata.finalizers]
    code: 200
    answer:
      metadata.finalizers: [example.com/b, example.com/c]
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    type: strategic
    body:
      metadata:
        $deleteFromPrimitiveList/finalizers: [example.com/b, example.com/c]
    until: {metadata.finalizers: null}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: a}
  after:
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body:
      metadata: {finalizers: null}
- scene: delete answers with a Status that names what went, and a second delete is NotFound
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a}
  - DELETE: /api/v1/namespaces/{ns}/configmaps/a
    code: 200
    answer:
      kind: Status
      apiVersion: v1
      metadata: {}
      status: Success
      details: {name: a, kind: configmaps, uid: '*'}
  - {DELETE: '/api/v1/namespaces/{ns}/configmaps/a', code: 404, reason: NotFound}
  - {GET: '/api/v1/namespaces/{ns}/configmaps/a', code: 404, reason: NotFound}
- scene: a delete happens only if uid and resourceVersion are the expected ones
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
    save: {uid: metadata.uid, old: metadata.resourceVersion}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body:
      data: {a: b}
    save: {rv: metadata.resourceVersion}
    keep: [data]
    code: 200
    answer:
      data: {a: b}
  - DELETE: /api/v1/namespaces/{ns}/configmaps/a
    body:
      kind: DeleteOptions
      apiVersion: v1
      preconditions: {uid: 11111111-2222-3333-4444-555555555555}
    code: 409
    reason: Conflict
  - DELETE: /api/v1/namespaces/{ns}/configmaps/a
    body:
      kind: DeleteOptions
      apiVersion: v1
      preconditions: {resourceVersion: '{old}'}
    code: 409
    reason: Conflict
  - DELETE: /api/v1/namespaces/{ns}/configmaps/a
    body:
      preconditions: {uid: '{uid}', resourceVersion: '{rv}'}
    keep: [status]
    code: 200
    answer: {status: Success}
- scene: deletecollection takes what the selectors choose
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: a
        labels: {app: web}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: b
        labels: {app: web}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: b}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: c
        labels: {app: db}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: c}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: d
        labels: {app: db}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: d}
  - DELETE: /api/v1/namespaces/{ns}/secrets?labelSelector=app=web
    keep: [kind, items.*.metadata.name]
    code: 200
    answer:
      kind: SecretList
      items.*.metadata.name: [a, b]
  - GET: /api/v1/namespaces/{ns}/secrets
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [c, d]
  - DELETE: /api/v1/namespaces/{ns}/secrets?fieldSelector=metadata.name!=d
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [c]
  - GET: /api/v1/namespaces/{ns}/secrets
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [d]
  - DELETE: /api/v1/namespaces/{ns}/secrets
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [d]
  - DELETE: /api/v1/namespaces/{ns}/secrets
    until:
      items: []
    keep: [kind]
    code: 200
    answer: {kind: SecretList}
- scene: with Foreground the owner waits for dependents that block it
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: owner}
    save: {owner: metadata.uid}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: owner}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: blocker
        finalizers: [example.com/hold]
        ownerReferences:
        - {apiVersion: v1, kind: ConfigMap, name: owner, uid: '{owner}', blockOwnerDeletion: true}
    keep: [metadata.ownerReferences.*.blockOwnerDeletion]
    code: 201
    answer:
      metadata.ownerReferences.*.blockOwnerDeletion: [true]
  - DELETE: /api/v1/namespaces/{ns}/configmaps/owner
    body: {kind: DeleteOptions, apiVersion: v1, propagationPolicy: Foreground}
    until: {metadata.deletionTimestamp: '*'}
    keep: [kind, metadata.finalizers]
    code: 200
    answer:
      kind: ConfigMap
      metadata.finalizers: [foregroundDeletion]
  - GET: /api/v1/namespaces/{ns}/secrets/blocker
    until: {metadata.deletionTimestamp: '*'}
    keep: [metadata.finalizers]
    code: 200
    answer:
      metadata.finalizers: [example.com/hold]
  - GET: /api/v1/namespaces/{ns}/configmaps/owner
    hold: 1
    keep: [metadata.finalizers]
    code: 200
    answer:
      metadata.finalizers: [foregroundDeletion]
  - PATCH: /api/v1/namespaces/{ns}/secrets/blocker
    body:
      metadata: {finalizers: null}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: blocker}
  - GET: /api/v1/namespaces/{ns}/configmaps/owner
    until: {code: 404}
    code: 404
    reason: NotFound
  after:
  - PATCH: /api/v1/namespaces/{ns}/secrets/blocker
    body:
      metadata: {finalizers: null}
- scene: with Foreground a dependent that does not block is deleted but not waited for
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: owner}
    save: {owner: metadata.uid}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: owner}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: child
        finalizers: [example.com/hold]
        ownerReferences:
        - {apiVersion: v1, kind: ConfigMap, name: owner, uid: '{owner}'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: child}
  - DELETE: /api/v1/namespaces/{ns}/configmaps/owner?propagationPolicy=Foreground
    keep: [metadata.finalizers]
    code: 200
    answer:
      metadata.finalizers: [foregroundDeletion]
  - GET: /api/v1/namespaces/{ns}/configmaps/owner
    until: {code: 404}
    code: 404
    reason: NotFound
  - GET: /api/v1/namespaces/{ns}/secrets/child
    until: {metadata.deletionTimestamp: '*'}
    keep: [metadata.finalizers]
    code: 200
    answer:
      metadata.finalizers: [example.com/hold]
  after:
  - PATCH: /api/v1/namespaces/{ns}/secrets/child
    body:
      metadata: {finalizers: null}
- scene: bad delete options are refused
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a}
  - DELETE: /api/v1/namespaces/{ns}/configmaps/a?propagationPolicy=Sideways
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: propagationPolicy}
  - DELETE: /api/v1/namespaces/{ns}/configmaps/a
    body: {propagationPolicy: Background, orphanDependents: true}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: propagationPolicy}
  - DELETE: /api/v1/namespaces/{ns}/configmaps/a?dryRun=maybe
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: dryRun}
  - DELETE: /api/v1/namespaces/{ns}/configmaps/a
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
    code: 400
    reason: BadRequest
  - GET: /api/v1/namespaces/{ns}/configmaps/a
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: a}
- scene: an object whose owner never was is collected
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: lost
        ownerReferences:
        - {apiVersion: v1, kind: ConfigMap, name: ghost, uid: 11111111-2222-3333-4444-555555555555}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: lost}
  - GET: /api/v1/namespaces/{ns}/secrets/lost
    until: {code: 404}
    code: 404
    reason: NotFound
- scene: owner references are checked
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: a
        ownerReferences:
        - {apiVersion: v1, kind: ConfigMap, name: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.ownerReferences.uid}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: a
        ownerReferences:
        - {kind: ConfigMap, name: x, uid: u}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.ownerReferences.apiVersion}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: a
        ownerReferences:
        - {apiVersion: v1, kind: ConfigMap, uid: u}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.ownerReferences.name}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: a
        ownerReferences:
        - {apiVersion: v1, kind: ConfigMap, name: x, uid: u, controller: true}
        - {apiVersion: v1, kind: ConfigMap, name: y, uid: w, controller: true}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.ownerReferences}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: a
        ownerReferences:
        - {apiVersion: v1, kind: Event, name: x, uid: u}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.ownerReferences}
- scene: unknown fields are refused when Strict and dropped otherwise
  steps:
  - POST: /api/v1/namespaces/{ns}/services?fieldValidation=Strict
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: a}
      spec:
        ports:
        - {port: 80, tragetPort: 8080}
    code: 400
    reason: BadRequest
  - POST: /api/v1/namespaces/{ns}/services?fieldValidation=Warn
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: a}
      spec:
        ports:
        - {port: 80, tragetPort: 8080}
    until: {spec.ports.0.tragetPort: null}
    keep: [spec.ports]
    code: 201
    answer:
      spec.ports:
      - {protocol: TCP, port: 80, targetPort: 80}
  - POST: /api/v1/namespaces/{ns}/services?fieldValidation=Ignore
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: b}
      spce: {}
      spec:
        ports:
        - {port: 81}
    keep: [spec.ports]
    code: 201
    answer:
      spec.ports:
      - {protocol: TCP, port: 81, targetPort: 81}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: c, colour: red}
      spec:
        ports:
        - {port: 82}
    until: {metadata.colour: null}
    keep: [spec.ports]
    code: 201
    answer:
      spec.ports:
      - {protocol: TCP, port: 82, targetPort: 82}
  - PATCH: /api/v1/namespaces/{ns}/services/a?fieldValidation=Strict
    body:
      spec:
        externalIPz: []
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: patch}
  - PATCH: /api/v1/namespaces/{ns}/services/a?fieldValidation=Strict
    type: strategic
    body:
      spec:
        externalIPz: []
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: patch}
  - PUT: /api/v1/namespaces/{ns}/services/a?fieldValidation=Strict
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: a}
      spec:
        ports:
        - {port: 80}
        extra: true
    code: 400
    reason: BadRequest
  - POST: /api/v1/namespaces/{ns}/services?fieldValidation=Loud
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: d}
      spec:
        ports:
        - {port: 83}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: fieldValidation}
- scene: a Table of pods says readiness, status and restarts
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: idle}
      spec:
        schedulerName: nobody
        containers:
        - {name: a, image: x}
        - {name: b, image: x}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: idle}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: busy}
      spec:
        nodeName: '{ns}-gone'
        containers:
        - {name: a, image: x}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: busy}
  - PATCH: /api/v1/namespaces/{ns}/pods/busy/status
    body:
      status:
        phase: Running
        podIPs:
        - {ip: 10.1.2.3}
        podIP: 10.1.2.3
        conditions:
        - {type: Ready, status: 'True'}
        containerStatuses:
        - name: a
          image: x
          imageID: x
          ready: true
          restartCount: 3
          started: true
          state:
            running: {startedAt: '2020-01-01T00:00:00Z'}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /api/v1/namespaces/{ns}/pods
    accept: table
    until: {rows.0.object.kind: PartialObjectMetadata, metadata.resourceVersion: '*'}
    keep: [kind, apiVersion, columnDefinitions.*.name, columnDefinitions.*.type, columnDefinitions.*.priority, rows.*.cells.0, rows.*.cells.1, rows.*.cells.2, rows.*.cells.3, rows.*.cells.5, rows.*.cells.6,
      rows.*.cells.7, rows.*.cells.8, rows.*.object.metadata.name]
    code: 200
    answer:
      kind: Table
      apiVersion: meta.k8s.io/v1
      columnDefinitions.*.name: [Name, Ready, Status, Restarts, Age, IP, Node, Nominated Node, Readiness Gates]
      columnDefinitions.*.type: [string, string, string, string, string, string, string, string, string]
      columnDefinitions.*.priority: [0, 0, 0, 0, 0, 1, 1, 1, 1]
      rows.*.cells.0: [busy, idle]
      rows.*.cells.1: [1/1, 0/2]
      rows.*.cells.2: [Running, Pending]
      rows.*.cells.3: ['3', '0']
      rows.*.cells.5: [10.1.2.3, <none>]
      rows.*.cells.6: ['{ns}-gone', <none>]
      rows.*.cells.7: [<none>, <none>]
      rows.*.cells.8: [<none>, <none>]
      rows.*.object.metadata.name: [busy, idle]
  - PATCH: /api/v1/namespaces/{ns}/pods/busy/status
    body:
      status:
        conditions: []
        containerStatuses:
        - name: a
          image: x
          imageID: ''
          ready: false
          restartCount: 4
          state:
            waiting: {reason: CrashLoopBackOff}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  - GET: /api/v1/namespaces/{ns}/pods/busy
    accept: table
    keep: [rows.*.cells.0, rows.*.cells.1, rows.*.cells.2, rows.*.cells.3]
    code: 200
    answer:
      rows.*.cells.0: [busy]
      rows.*.cells.1: [0/1]
      rows.*.cells.2: [CrashLoopBackOff]
      rows.*.cells.3: ['4']
  - DELETE: /api/v1/namespaces/{ns}/pods/busy
    keep: [metadata.deletionGracePeriodSeconds]
    code: 200
    answer: {metadata.deletionGracePeriodSeconds: 30}
  - GET: /api/v1/namespaces/{ns}/pods/busy
    accept: table
    keep: [rows.*.cells.2]
    code: 200
    answer:
      rows.*.cells.2: [Terminating]
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods/busy?gracePeriodSeconds=0'}
- scene: includeObject chooses what the rows of a Table carry
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: a}
      data: {k: dg==}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a}
  - GET: /api/v1/namespaces/{ns}/secrets?includeObject=None
    accept: table
    until: {rows.0.object: null}
    keep: [rows.*.cells.0, rows.*.cells.1, rows.*.cells.2]
    code: 200
    answer:
      rows.*.cells.0: [a]
      rows.*.cells.1: [Opaque]
      rows.*.cells.2: [1]
  - GET: /api/v1/namespaces/{ns}/secrets?includeObject=Object
    accept: table
    keep: [rows.*.object.kind, rows.*.object.data]
    code: 200
    answer:
      rows.*.object.kind: [Secret]
      rows.*.object.data:
      - {k: dg==}
  - GET: /api/v1/namespaces/{ns}/secrets?includeObject=Metadata
    accept: table
    until: {rows.0.object.data: null}
    keep: [rows.*.object.kind, rows.*.object.apiVersion, rows.*.object.metadata.name]
    code: 200
    answer:
      rows.*.object.kind: [PartialObjectMetadata]
      rows.*.object.apiVersion: [meta.k8s.io/v1]
      rows.*.object.metadata.name: [a]
  - GET: /api/v1/namespaces/{ns}/secrets?labelSelector=none=none
    accept: table
    until:
      rows: []
    keep: [columnDefinitions.*.name]
    code: 200
    answer:
      columnDefinitions.*.name: [Name, Type, Data, Age]
  - {GET: '/api/v1/namespaces/{ns}/secrets?includeObject=Everything', accept: table, code: 400, reason: BadRequest}
- scene: a deleted namespace takes its content along
  steps:
  - POST: /api/v1/namespaces
    body:
      apiVersion: v1
      kind: Namespace
      metadata: {name: '{ns}-b'}
    keep: [status]
    code: 201
    answer:
      status: {phase: Active}
  - POST: /api/v1/namespaces/{ns}-b/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a}
  - POST: /apis/apps/v1/namespaces/{ns}-b/deployments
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
            labels: {app: web}
          spec:
            containers:
            - {name: c, image: nginx}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - DELETE: /api/v1/namespaces/{ns}-b
    keep: [kind, status.phase, spec.finalizers]
    code: 200
    answer:
      kind: Namespace
      status.phase: Terminating
      spec.finalizers: [kubernetes]
  - GET: /api/v1/namespaces/{ns}-b
    until: {code: 404}
    code: 404
    reason: NotFound
  - {GET: '/api/v1/namespaces/{ns}-b/configmaps/a', code: 404, reason: NotFound}
  - {GET: '/apis/apps/v1/namespaces/{ns}-b/deployments/web', code: 404, reason: NotFound}
- scene: a namespace always carries its name as a label
  steps:
  - GET: /api/v1/namespaces?labelSelector=kubernetes.io/metadata.name={ns}
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: ['{ns}']
  - PATCH: /api/v1/namespaces/{ns}
    body:
      metadata:
        labels: {kubernetes.io/metadata.name: null, team: blue}
    keep: [metadata.labels]
    code: 200
    answer:
      metadata.labels: {kubernetes.io/metadata.name: '{ns}', team: blue}
  - PATCH: /api/v1/namespaces/{ns}
    body:
      metadata:
        labels: {kubernetes.io/metadata.name: other}
    keep: [metadata.labels]
    code: 200
    answer:
      metadata.labels: {kubernetes.io/metadata.name: '{ns}', team: blue}
  - POST: /api/v1/namespaces
    body:
      apiVersion: v1
      kind: Namespace
      metadata: {name: '{ns}.dots'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.name}
- scene: a namespace that cannot be emptied says what remains, and takes nothing new
  steps:
  - POST: /api/v1/namespaces
    body:
      apiVersion: v1
      kind: Namespace
      metadata: {name: '{ns}-b'}
    keep: [status]
    code: 201
    answer:
      status: {phase: Active}
  - POST: /api/v1/namespaces/{ns}-b/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: stuck
        finalizers: [example.com/hold]
    keep: [metadata.finalizers]
    code: 201
    answer:
      metadata.finalizers: [example.com/hold]
  - DELETE: /api/v1/namespaces/{ns}-b
    keep: [status.phase]
    code: 200
    answer: {status.phase: Terminating}
  - GET: /api/v1/namespaces/{ns}-b
    until: {status.conditions.4.type: NamespaceFinalizersRemaining, status.conditions.4.status: 'True'}
    keep: [status.phase, status.conditions.3.type, status.conditions.3.status, status.conditions.3.reason, status.conditions.4.reason]
    code: 200
    answer: {status.phase: Terminating, status.conditions.3.type: NamespaceContentRemaining, status.conditions.3.status: 'True', status.conditions.3.reason: SomeResourcesRemain, status.conditions.4.reason: SomeFinalizersRemain}
  - POST: /api/v1/namespaces/{ns}-b/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: late}
    code: 403
    reason: Forbidden
    causes:
    - {reason: NamespaceTerminating, field: metadata.namespace}
  - PATCH: /api/v1/namespaces/{ns}-b/configmaps/stuck
    body:
      data: {still: editable}
    keep: [data]
    code: 200
    answer:
      data: {still: editable}
  - DELETE: /api/v1/namespaces/{ns}-b
    keep: [status.phase]
    code: 200
    answer: {status.phase: Terminating}
  - PATCH: /api/v1/namespaces/{ns}-b/configmaps/stuck
    body:
      metadata: {finalizers: null}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: stuck}
  - GET: /api/v1/namespaces/{ns}-b
    until: {code: 404}
    code: 404
    reason: NotFound
  after:
  - PATCH: /api/v1/namespaces/{ns}-b/configmaps/stuck
    body:
      metadata: {finalizers: null}
- scene: events, namespaces and jobs select by the fields that clients use
  steps:
  - POST: /api/v1/namespaces/{ns}/events
    body:
      apiVersion: v1
      kind: Event
      metadata: {name: e1}
      involvedObject: {kind: Pod, name: web, namespace: '{ns}'}
      reason: Started
      type: Normal
      source: {component: tester}
    keep: [reason]
    code: 201
    answer: {reason: Started}
  - POST: /api/v1/namespaces/{ns}/events
    body:
      apiVersion: v1
      kind: Event
      metadata: {name: e2}
      involvedObject: {kind: Pod, name: db, namespace: '{ns}'}
      reason: Failed
      type: Warning
      source: {component: tester}
    keep: [reason]
    code: 201
    answer: {reason: Failed}
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=involvedObject.name=web,involvedObject.kind=Pod
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [e1]
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=type=Warning,reason=Failed
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [e2]
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=type!=Normal,source=tester
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [e2]
  - GET: /api/v1/namespaces?fieldSelector=status.phase=Active,metadata.name={ns}
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: ['{ns}']
  - POST: /apis/batch/v1/namespaces/{ns}/jobs
    body:
      apiVersion: batch/v1
      kind: Job
      metadata: {name: later}
      spec:
        suspend: true
        template:
          spec:
            restartPolicy: Never
            containers:
            - {name: c, image: x}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: later}
  - GET: /apis/batch/v1/namespaces/{ns}/jobs?fieldSelector=status.successful=0
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [later]
  - GET: /apis/batch/v1/namespaces/{ns}/jobs?fieldSelector=status.successful=1
    until:
      items: []
    keep: [kind]
    code: 200
    answer: {kind: JobList}
- scene: items of a list carry no kind of their own
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: s1
        labels: {page: 'yes'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: s1}
  - GET: /api/v1/namespaces/{ns}/secrets
    until: {items.0.kind: null, items.0.apiVersion: null, metadata.resourceVersion: '*'}
    code: 200
    answer:
      kind: SecretList
      apiVersion: v1
      metadata: {resourceVersion: '*'}
      items:
      - metadata:
          name: s1
          namespace: '{ns}'
          uid: '*'
          resourceVersion: '*'
          creationTimestamp: '*'
          labels: {page: 'yes'}
        type: Opaque
- scene: an update may not name another object nor another uid
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
    save: {old: metadata.uid}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a}
  - PUT: /api/v1/namespaces/{ns}/configmaps/a
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: b}
    code: 400
    reason: BadRequest
  - PUT: /api/v1/namespaces/{ns}/configmaps/a
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {}
    code: 400
    reason: BadRequest
  - DELETE: /api/v1/namespaces/{ns}/configmaps/a
    keep: [status]
    code: 200
    answer: {status: Success}
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a}
  - PUT: /api/v1/namespaces/{ns}/configmaps/a
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a, uid: '{old}'}
      data: {late: writer}
    code: 409
    reason: Conflict
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body:
      metadata: {uid: '{old}'}
      data: {late: writer}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.uid}
    - {reason: FieldValueInvalid, field: metadata.uid}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body:
      metadata: {name: b}
    code: 400
    reason: BadRequest
- scene: an update cannot move the creation time or start a deletion
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
    save: {made: metadata.creationTimestamp}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: a}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body:
      metadata: {creationTimestamp: null}
      data: {x: '1'}
    until: {metadata.creationTimestamp: '{made}'}
    keep: [data]
    code: 200
    answer:
      data: {x: '1'}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body:
      metadata: {creationTimestamp: '2001-01-01T00:00:00Z'}
    until: {metadata.creationTimestamp: '{made}'}
    keep: [data]
    code: 200
    answer:
      data: {x: '1'}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body:
      metadata: {deletionTimestamp: '2001-01-01T00:00:00Z'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.deletionTimestamp}
    - {reason: FieldValueInvalid, field: metadata.deletionTimestamp}
- scene: the status subresource writes status alone, and the object's own path everything else
  steps:
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec:
        type: LoadBalancer
        ports:
        - {port: 80}
      status:
        loadBalancer:
          ingress:
          - {ip: 192.0.2.1}
    until: {status.loadBalancer.ingress: null}
    keep: [spec.type]
    code: 201
    answer: {spec.type: LoadBalancer}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      spec: {sessionAffinity: ClientIP}
      status:
        loadBalancer:
          ingress:
          - {ip: 192.0.2.1}
    until: {status.loadBalancer.ingress: null}
    keep: [spec.sessionAffinity]
    code: 200
    answer: {spec.sessionAffinity: ClientIP}
  - PATCH: /api/v1/namespaces/{ns}/services/web/status
    body:
      spec: {sessionAffinity: None}
      status:
        loadBalancer:
          ingress:
          - {ip: 192.0.2.1}
    keep: [spec.sessionAffinity, status.loadBalancer]
    code: 200
    answer:
      spec.sessionAffinity: ClientIP
      status.loadBalancer:
        ingress:
        - {ip: 192.0.2.1, ipMode: VIP}
  - GET: /api/v1/namespaces/{ns}/services/web/status
    keep: [kind, spec.type, status.loadBalancer]
    code: 200
    answer:
      kind: Service
      spec.type: LoadBalancer
      status.loadBalancer:
        ingress:
        - {ip: 192.0.2.1, ipMode: VIP}
  - PATCH: /api/v1/namespaces/{ns}/services/web
    body:
      metadata:
        labels: {a: b}
    keep: [status.loadBalancer]
    code: 200
    answer:
      status.loadBalancer:
        ingress:
        - {ip: 192.0.2.1, ipMode: VIP}
- scene: a JSON patch that fails one step changes nothing
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
      data: {a: '1'}
    keep: [data]
    code: 201
    answer:
      data: {a: '1'}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    type: jsonpatch
    body:
    - {op: add, path: /data/b, value: '2'}
    - {op: test, path: /data/a, value: other}
    code: 422
    reason: Invalid
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    type: jsonpatch
    body:
    - {op: remove, path: /data/nope}
    code: 422
    reason: Invalid
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    type: jsonpatch
    body:
    - {op: add, path: /metadata/labels/app, value: x}
    code: 422
    reason: Invalid
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    type: jsonpatch
    body:
    - {op: shuffle, path: /data}
    code: 422
    reason: Invalid
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    type: jsonpatch
    body:
      data: {b: '2'}
    code: 400
    reason: BadRequest
  - GET: /api/v1/namespaces/{ns}/configmaps/a
    keep: [data]
    code: 200
    answer:
      data: {a: '1'}
- scene: a patch to an invalid object is refused as an update would be
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
      data: {a: '1'}
    keep: [data]
    code: 201
    answer:
      data: {a: '1'}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body:
      data: {bad key: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'data[bad key]'}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body:
      data: {a: 5}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: patch}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body: {kind: Secret}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: patch}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    type: strategic
    body: {data: text}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: patch}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/a
    body: [1, 2]
    code: 400
    reason: BadRequest
- scene: a strategic merge patch merges containers by name and environment by name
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
            labels: {app: web}
          spec:
            containers:
            - name: web
              image: nginx:1
              env:
              - {name: A, value: '1'}
              - {name: B, value: '2'}
              ports:
              - {containerPort: 80, name: http}
              volumeMounts:
              - {name: data, mountPath: /data}
            - {name: log, image: 'fluentd:1'}
            volumes:
            - name: data
              emptyDir: {}
            tolerations:
            - {key: a, operator: Exists}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    type: strategic
    body:
      spec:
        template:
          spec:
            containers:
            - name: web
              image: nginx:2
              env:
              - {name: B, value: changed}
              - {name: C, value: '3'}
    keep: [spec.template.spec.containers.*.name, spec.template.spec.containers.*.image, spec.template.spec.containers.0.env]
    code: 200
    answer:
      spec.template.spec.containers.*.name: [web, log]
      spec.template.spec.containers.*.image: ['nginx:2', 'fluentd:1']
      spec.template.spec.containers.0.env:
      - {name: A, value: '1'}
      - {name: B, value: changed}
      - {name: C, value: '3'}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    type: strategic
    body:
      spec:
        template:
          spec:
            containers:
            - name: web
              ports:
              - {containerPort: 81, name: admin}
              volumeMounts:
              - {mountPath: /data, readOnly: true}
            - {name: new, image: redis}
    keep: [spec.template.spec.containers.*.name, spec.template.spec.containers.1.ports, spec.template.spec.containers.0.ports, spec.template.spec.containers.1.volumeMounts, spec.template.spec.containers.0.volumeMounts]
    code: 200
    answer:
      spec.template.spec.containers.*.name: [web, new, log]
      spec.template.spec.containers.1.ports: null
      spec.template.spec.containers.0.ports:
      - {name: admin, containerPort: 81, protocol: TCP}
      - {name: http, containerPort: 80, protocol: TCP}
      spec.template.spec.containers.1.volumeMounts: null
      spec.template.spec.containers.0.volumeMounts:
      - {name: data, readOnly: true, mountPath: /data}
- scene: Tables of deployments, services and jobs have the columns that kubectl prints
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
            labels: {app: web}
          spec:
            containers:
            - {name: c, image: nginx}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: web}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments
    accept: table
    keep: [columnDefinitions.*.name, rows.*.cells.0, rows.*.cells.1, rows.*.cells.2, rows.*.cells.3, rows.*.cells.5, rows.*.cells.6, rows.*.cells.7]
    code: 200
    answer:
      columnDefinitions.*.name: [Name, Ready, Up-to-date, Available, Age, Containers, Images, Selector]
      rows.*.cells.0: [web]
      rows.*.cells.1: [0/0]
      rows.*.cells.2: [0]
      rows.*.cells.3: [0]
      rows.*.cells.5: [c]
      rows.*.cells.6: [nginx]
      rows.*.cells.7: [app=web]
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: headless}
      spec:
        clusterIP: None
        selector: {app: web}
        ports:
        - {name: a, port: 80}
        - {name: b, port: 53, protocol: UDP}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: headless}
  - POST: /api/v1/namespaces/{ns}/services
    body:
      apiVersion: v1
      kind: Service
      metadata: {name: outside}
      spec: {type: ExternalName, externalName: example.com}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: outside}
  - GET: /api/v1/namespaces/{ns}/services
    accept: table
    keep: [columnDefinitions.*.name, rows.*.cells.0, rows.*.cells.1, rows.*.cells.2, rows.*.cells.3, rows.*.cells.4, rows.*.cells.6]
    code: 200
    answer:
      columnDefinitions.*.name: [Name, Type, Cluster-IP, External-IP, Port(s), Age, Selector]
      rows.*.cells.0: [headless, outside]
      rows.*.cells.1: [ClusterIP, ExternalName]
      rows.*.cells.2: [None, <none>]
      rows.*.cells.3: [<none>, example.com]
      rows.*.cells.4: ['80/TCP,53/UDP', <none>]
      rows.*.cells.6: [app=web, <none>]
  - POST: /apis/batch/v1/namespaces/{ns}/jobs
    body:
      apiVersion: batch/v1
      kind: Job
      metadata: {name: once}
      spec:
        suspend: true
        completions: 3
        template:
          spec:
            restartPolicy: Never
            containers:
            - {name: c, image: 'busybox:1'}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: once}
  - GET: /apis/batch/v1/namespaces/{ns}/jobs
    accept: table
    until: {rows.0.cells.1: Suspended}
    keep: [columnDefinitions.*.name, rows.*.cells.0, rows.*.cells.1, rows.*.cells.2, rows.*.cells.5, rows.*.cells.6]
    code: 200
    answer:
      columnDefinitions.*.name: [Name, Status, Completions, Duration, Age, Containers, Images, Selector]
      rows.*.cells.0: [once]
      rows.*.cells.1: [Suspended]
      rows.*.cells.2: [0/3]
      rows.*.cells.5: [c]
      rows.*.cells.6: ['busybox:1']
- scene: discovery of the core group
  steps:
  - GET: /api
    keep: [kind, versions]
    code: 200
    answer:
      kind: APIVersions
      versions: [v1]
  - GET: /api/v1
    keep: [kind, groupVersion, resources.*.name, resources.*.kind, resources.*.namespaced, resources.*.singularName, resources.*.shortNames, resources.*.verbs, resources.*.categories]
    code: 200
    answer:
      kind: APIResourceList
      groupVersion: v1
      resources.*.name: [bindings, componentstatuses, configmaps, endpoints, events, limitranges, namespaces, namespaces/finalize, namespaces/status, nodes, nodes/proxy, nodes/status, persistentvolumeclaims,
        persistentvolumeclaims/status, persistentvolumes, persistentvolumes/status, pods, pods/attach, pods/binding, pods/ephemeralcontainers, pods/eviction, pods/exec, pods/log, pods/portforward, pods/proxy,
        pods/resize, pods/status, podtemplates, replicationcontrollers, replicationcontrollers/scale, replicationcontrollers/status, resourcequotas, resourcequotas/status, secrets, serviceaccounts, serviceaccounts/token,
        services, services/proxy, services/status]
      resources.*.kind: [Binding, ComponentStatus, ConfigMap, Endpoints, Event, LimitRange, Namespace, Namespace, Namespace, Node, NodeProxyOptions, Node, PersistentVolumeClaim, PersistentVolumeClaim, PersistentVolume,
        PersistentVolume, Pod, PodAttachOptions, Binding, Pod, Eviction, PodExecOptions, Pod, PodPortForwardOptions, PodProxyOptions, Pod, Pod, PodTemplate, ReplicationController, Scale, ReplicationController,
        ResourceQuota, ResourceQuota, Secret, ServiceAccount, TokenRequest, Service, ServiceProxyOptions, Service]
      resources.*.namespaced: [true, false, true, true, true, true, false, false, false, false, false, false, true, true, false, false, true, true, true, true, true, true, true, true, true, true, true,
        true, true, true, true, true, true, true, true, true, true, true, true]
      resources.*.singularName: [binding, componentstatus, configmap, endpoints, event, limitrange, namespace, '', '', node, '', '', persistentvolumeclaim, '', persistentvolume, '', pod, '', '', '', '',
        '', '', '', '', '', '', podtemplate, replicationcontroller, '', '', resourcequota, '', secret, serviceaccount, '', service, '', '']
      resources.*.shortNames:
      - null
      - [cs]
      - [cm]
      - [ep]
      - [ev]
      - [limits]
      - [ns]
      - null
      - null
      - ['no']
      - null
      - null
      - [pvc]
      - null
      - [pv]
      - null
      - [po]
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - [rc]
      - null
      - null
      - [quota]
      - null
      - null
      - [sa]
      - null
      - [svc]
      - null
      - null
      resources.*.verbs:
      - [create]
      - [get, list]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [create, delete, get, list, patch, update, watch]
      - [update]
      - [get, patch, update]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [create, delete, get, patch, update]
      - [get, patch, update]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [get, patch, update]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [get, patch, update]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [create, get]
      - [create]
      - [get, patch, update]
      - [create]
      - [create, get]
      - [get]
      - [create, get]
      - [create, delete, get, patch, update]
      - [get, patch, update]
      - [get, patch, update]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [get, patch, update]
      - [get, patch, update]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [get, patch, update]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [create]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [create, delete, get, patch, update]
      - [get, patch, update]
      resources.*.categories:
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - [all]
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - [all]
      - null
      - null
      - null
      - null
      - null
      - null
      - null
      - [all]
      - null
      - null
- scene: discovery of named groups
  steps:
  - GET: /apis
    until: {kind: APIGroupList, groups: '*'}
    keep: [kind, apiVersion]
    code: 200
    answer: {kind: APIGroupList, apiVersion: v1}
  - GET: /apis/apps
    code: 200
    answer:
      kind: APIGroup
      apiVersion: v1
      name: apps
      versions:
      - {groupVersion: apps/v1, version: v1}
      preferredVersion: {groupVersion: apps/v1, version: v1}
  - GET: /apis/autoscaling
    code: 200
    answer:
      kind: APIGroup
      apiVersion: v1
      name: autoscaling
      versions:
      - {groupVersion: autoscaling/v2, version: v2}
      - {groupVersion: autoscaling/v1, version: v1}
      preferredVersion: {groupVersion: autoscaling/v2, version: v2}
  - GET: /apis/apps/v1
    keep: [kind, groupVersion, resources.*.name, resources.*.kind, resources.*.group, resources.*.version, resources.*.shortNames, resources.*.verbs]
    code: 200
    answer:
      kind: APIResourceList
      groupVersion: apps/v1
      resources.*.name: [controllerrevisions, daemonsets, daemonsets/status, deployments, deployments/scale, deployments/status, replicasets, replicasets/scale, replicasets/status, statefulsets, statefulsets/scale,
        statefulsets/status]
      resources.*.kind: [ControllerRevision, DaemonSet, DaemonSet, Deployment, Scale, Deployment, ReplicaSet, Scale, ReplicaSet, StatefulSet, Scale, StatefulSet]
      resources.*.group: [null, null, null, null, autoscaling, null, null, autoscaling, null, null, autoscaling, null]
      resources.*.version: [null, null, null, null, v1, null, null, v1, null, null, v1, null]
      resources.*.shortNames:
      - null
      - [ds]
      - null
      - [deploy]
      - null
      - null
      - [rs]
      - null
      - null
      - [sts]
      - null
      - null
      resources.*.verbs:
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [get, patch, update]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [get, patch, update]
      - [get, patch, update]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [get, patch, update]
      - [get, patch, update]
      - [create, delete, deletecollection, get, list, patch, update, watch]
      - [get, patch, update]
      - [get, patch, update]
  - GET: /apis/batch/v1
    keep: [groupVersion, resources.*.name, resources.*.kind, resources.*.shortNames]
    code: 200
    answer:
      groupVersion: batch/v1
      resources.*.name: [cronjobs, cronjobs/status, jobs, jobs/status]
      resources.*.kind: [CronJob, CronJob, Job, Job]
      resources.*.shortNames:
      - [cj]
      - null
      - null
      - null
  - {GET: /apis/apps/v9, code: 404, reason: NotFound}
- scene: OpenAPI v3 lists one document for each group and version
  steps:
  - GET: /openapi/v3
    until: {paths.api/v1.serverRelativeURL: '*', paths.apis/apps/v1.serverRelativeURL: '*', paths.apis/batch/v1.serverRelativeURL: '*', paths.apis/rbac\.authorization\.k8s\.io/v1.serverRelativeURL: '*'}
    keep: [nothing]
    code: 200
    answer: {nothing: null}
  - GET: /openapi/v3/apis/apps/v1
    until: {components.schemas.io\.k8s\.api\.apps\.v1\.Deployment.properties.spec: '*'}
    keep: [components.schemas.io\.k8s\.api\.apps\.v1\.Deployment.x-kubernetes-group-version-kind, components.schemas.io\.k8s\.api\.apps\.v1\.Deployment.type]
    code: 200
    answer:
      components.schemas.io\.k8s\.api\.apps\.v1\.Deployment.x-kubernetes-group-version-kind:
      - {group: apps, kind: Deployment, version: v1}
      components.schemas.io\.k8s\.api\.apps\.v1\.Deployment.type: object
