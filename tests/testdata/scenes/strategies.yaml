# Recorded from Kubernetes 1.34, with its controller manager and its scheduler.
- scene: schemas that Kubernetes could serve and does not
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema: {type: object, minProperties: 1}
          subresources:
            status: {}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.validation.openAPIV3Schema}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema: {type: object, minProperties: 1}
    keep: [kind]
    code: 201
    answer: {kind: CustomResourceDefinition}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema:
              type: object
              properties:
                metadata: {type: object, description: text}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: 'spec.validation.openAPIV3Schema.properties[metadata]'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema:
              type: object
              properties:
                kind: {type: string, default: Widget}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: 'spec.validation.openAPIV3Schema.properties[kind].default'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema:
              type: object
              properties:
                a: {x-kubernetes-int-or-string: true, x-kubernetes-preserve-unknown-fields: true}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.validation.openAPIV3Schema.properties[a].x-kubernetes-preserve-unknown-fields'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema:
              type: object
              anyOf:
              - properties:
                  a: {minimum: 1}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.validation.openAPIV3Schema.properties[a]'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema:
              type: object
              properties:
                spec:
                  type: object
                  anyOf:
                  - properties:
                      a: {minimum: 1}
    keep: [kind]
    code: 201
    answer: {kind: CustomResourceDefinition}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema:
              type: object
              properties:
                spec:
                  type: object
                  not:
                    properties:
                      metadata: {}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: 'spec.validation.openAPIV3Schema.properties[spec].not.properties[metadata]'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema: {type: object, $schema: draft}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.validation.openAPIV3Schema}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema:
              type: object
              x-kubernetes-validations:
              - {rule: 'true ||

                  false'}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.validation.openAPIV3Schema.x-kubernetes-validations[0].message'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema:
              type: object
              x-kubernetes-validations:
              - {rule: 'true', message: ' '}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.validation.openAPIV3Schema.x-kubernetes-validations[0].message'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions?dryRun=All
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {plural: widgets, kind: Widget}
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema: {type: object}
        conversion:
          strategy: Webhook
          webhook:
            conversionReviewVersions: [v1, v1]
            clientConfig: {url: 'https://127.0.0.1:1'}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.conversion.conversionReviewVersions[1]'}
- scene: a definition gets each of its names that is free
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names:
          plural: widgets
          kind: Widget
          shortNames: [w]
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema: {type: object}
    keep: [kind]
    code: 201
    answer: {kind: CustomResourceDefinition}
  - GET: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    until: {status.conditions.1.status: 'True'}
    keep: [kind]
    code: 200
    answer: {kind: CustomResourceDefinition}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'gadgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names:
          plural: gadgets
          kind: Gadget
          singular: widget
          shortNames: [g, w]
        versions:
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema: {type: object}
    keep: [kind]
    code: 201
    answer: {kind: CustomResourceDefinition}
  - GET: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/gadgets.{ns}.example.com
    until: {status.conditions.0.status: 'False'}
    keep: [status.acceptedNames.plural, status.acceptedNames.singular, status.acceptedNames.kind, status.acceptedNames.listKind, status.acceptedNames.shortNames, status.conditions.*.reason]
    code: 200
    answer:
      status.acceptedNames.plural: gadgets
      status.acceptedNames.singular: null
      status.acceptedNames.kind: Gadget
      status.acceptedNames.listKind: GadgetList
      status.acceptedNames.shortNames: null
      status.conditions.*.reason: [ShortNamesConflict, NotAccepted]
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    body:
      spec:
        names:
          singular: one
          shortNames: [o]
    keep: [kind]
    code: 200
    answer: {kind: CustomResourceDefinition}
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/gadgets.{ns}.example.com
    body:
      spec:
        names:
          categories: [all]
    keep: [kind]
    code: 200
    answer: {kind: CustomResourceDefinition}
  - GET: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/gadgets.{ns}.example.com
    until: {status.conditions.1.status: 'True'}
    keep: [status.acceptedNames.plural, status.acceptedNames.singular, status.acceptedNames.kind, status.acceptedNames.listKind, status.acceptedNames.shortNames, status.conditions.*.reason]
    code: 200
    answer:
      status.acceptedNames.plural: gadgets
      status.acceptedNames.singular: widget
      status.acceptedNames.kind: Gadget
      status.acceptedNames.listKind: GadgetList
      status.acceptedNames.shortNames: [g, w]
      status.conditions.*.reason: [NoConflicts, InitialNamesAccepted]
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/gadgets.{ns}.example.com'}
- scene: an empty namespace keeps only the finalizers of others
  steps:
  - POST: /api/v1/namespaces
    body:
      apiVersion: v1
      kind: Namespace
      metadata: {name: '{ns}-held'}
      spec:
        finalizers: [example.com/hold]
    keep: [spec]
    code: 201
    answer:
      spec:
        finalizers: [example.com/hold, kubernetes]
  - DELETE: /api/v1/namespaces/{ns}-held
    keep: [status.phase]
    code: 200
    answer: {status.phase: Terminating}
  - GET: /api/v1/namespaces/{ns}-held
    until: {spec.finalizers.1: null}
    keep: [spec]
    code: 200
    answer:
      spec:
        finalizers: [example.com/hold]
  - PUT: /api/v1/namespaces/{ns}-held/finalize
    body:
      apiVersion: v1
      kind: Namespace
      metadata: {name: '{ns}-held'}
      spec:
        finalizers: [plain]
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.finalizers[0]'}
  - PUT: /api/v1/namespaces/{ns}-held/finalize
    body:
      apiVersion: v1
      kind: Namespace
      metadata: {name: '{ns}-held'}
      spec: {}
    keep: [kind]
    code: 200
    answer: {kind: Namespace}
  - GET: /api/v1/namespaces/{ns}-held
    until: {reason: NotFound}
    keep: [kind]
    code: 404
    reason: NotFound
- scene: a runtime class places pods on a node that lists no handlers, and its overhead counts
  steps:
  - GET: /api/v1/namespaces/{ns}/serviceaccounts/default
    until: {metadata.name: default}
    keep: [kind]
    code: 200
    answer: {kind: ServiceAccount}
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', zone: a}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.1: null}
    keep: [kind]
    code: 200
    answer: {kind: Node}
  - POST: /apis/node.k8s.io/v1/runtimeclasses
    body:
      apiVersion: node.k8s.io/v1
      kind: RuntimeClass
      metadata: {name: '{ns}'}
      handler: box
      overhead:
        podFixed: {cpu: 1500m}
      scheduling:
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
    keep: [kind]
    code: 201
    answer: {kind: RuntimeClass}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - {name: c, image: app}
        runtimeClassName: '{ns}'
    keep: [spec.overhead, spec.nodeSelector, spec.tolerations]
    code: 201
    answer:
      spec.overhead: {cpu: 1500m}
      spec.nodeSelector: {scene: '{ns}'}
      spec.tolerations:
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
      - {key: scene, operator: Exists}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {spec.nodeName: '*'}
    keep: [spec.nodeName]
    code: 200
    answer: {spec.nodeName: '{ns}-a'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        containers:
        - {name: c, image: app}
        runtimeClassName: '{ns}'
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods/b
    until: {status.conditions.0.status: 'False'}
    keep: [spec.nodeName, status.conditions.0.reason]
    code: 200
    answer: {spec.nodeName: null, status.conditions.0.reason: Unschedulable}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: c}
      spec:
        containers:
        - {name: c, image: app}
        runtimeClassName: '{ns}'
        overhead: {cpu: 1m}
    keep: [kind]
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: c}
      spec:
        containers:
        - {name: c, image: app}
        runtimeClassName: '{ns}'
        nodeSelector: {scene: other}
    keep: [kind]
    code: 403
    reason: Forbidden
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/apis/node.k8s.io/v1/runtimeclasses/{ns}'}
- scene: label keys become requirements of selectors, and stay when the label changes
  steps:
  - GET: /api/v1/namespaces/{ns}/serviceaccounts/default
    until: {metadata.name: default}
    keep: [kind]
    code: 200
    answer: {kind: ServiceAccount}
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', zone: a}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.1: null}
    keep: [kind]
    code: 200
    answer: {kind: Node}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: a
        labels: {app: web}
      spec:
        containers:
        - {name: c, image: app}
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
        affinity:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: zone
              labelSelector: {}
              matchLabelKeys: [app, absent]
    keep: [spec.affinity]
    code: 201
    answer:
      spec.affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchExpressions:
              - key: app
                operator: In
                values: [web]
            topologyKey: zone
            matchLabelKeys: [app, absent]
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {spec.nodeName: '*'}
    keep: [spec.nodeName]
    code: 200
    answer: {spec.nodeName: '{ns}-a'}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    body:
      metadata:
        labels: {app: other}
    keep: [kind]
    code: 200
    answer: {kind: Pod}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: b
        labels: {app: web}
      spec:
        containers:
        - {name: c, image: app}
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods/b
    until: {status.conditions.0.status: 'False'}
    keep: [spec.nodeName, status.conditions.0.reason]
    code: 200
    answer: {spec.nodeName: null, status.conditions.0.reason: Unschedulable}
  - POST: /api/v1/namespaces/{ns}/pods?dryRun=All
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: c
        labels: {app: web}
      spec:
        containers:
        - {name: c, image: app}
        topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector: {}
          matchLabelKeys: [app]
        affinity:
          podAffinity:
            preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 1
              podAffinityTerm:
                topologyKey: zone
                labelSelector: {}
                mismatchLabelKeys: [app]
    keep: [spec.affinity, spec.topologySpreadConstraints]
    code: 201
    answer:
      spec.affinity:
        podAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 1
            podAffinityTerm:
              labelSelector:
                matchExpressions:
                - key: app
                  operator: NotIn
                  values: [web]
              topologyKey: zone
              mismatchLabelKeys: [app]
      spec.topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: zone
        whenUnsatisfiable: DoNotSchedule
        labelSelector:
          matchExpressions:
          - key: app
            operator: In
            values: [web]
        matchLabelKeys: [app]
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
- scene: a pod displaces another on a node that another program keeps
  steps:
  - GET: /api/v1/namespaces/{ns}/serviceaccounts/default
    until: {metadata.name: default}
    keep: [kind]
    code: 200
    answer: {kind: ServiceAccount}
  - POST: /apis/scheduling.k8s.io/v1/priorityclasses
    body:
      apiVersion: scheduling.k8s.io/v1
      kind: PriorityClass
      metadata: {name: '{ns}'}
      value: 10
    keep: [kind]
    code: 201
    answer: {kind: PriorityClass}
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', zone: a}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.1: null}
    keep: [kind]
    code: 200
    answer: {kind: Node}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: low}
      spec:
        containers:
        - name: c
          image: app
          resources:
            requests: {cpu: 1500m}
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods/low
    until: {spec.nodeName: '*'}
    keep: [spec.nodeName]
    code: 200
    answer: {spec.nodeName: '{ns}-a'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: high}
      spec:
        containers:
        - name: c
          image: app
          resources:
            requests: {cpu: 1500m}
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
        priorityClassName: '{ns}'
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods/high
    until: {status.nominatedNodeName: '*'}
    keep: [spec.nodeName, status.nominatedNodeName]
    code: 200
    answer: {spec.nodeName: null, status.nominatedNodeName: '{ns}-a'}
  - GET: /api/v1/namespaces/{ns}/pods/low
    until: {metadata.deletionTimestamp: '*'}
    keep: [status.conditions.*.type, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [PodScheduled, DisruptionTarget]
      status.conditions.*.reason: [null, PreemptionByScheduler]
  - DELETE: /api/v1/namespaces/{ns}/pods/low?gracePeriodSeconds=0
    keep: [kind]
    code: 200
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods/high
    until: {spec.nodeName: '*'}
    keep: [spec.nodeName]
    code: 200
    answer: {spec.nodeName: '{ns}-a'}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/apis/scheduling.k8s.io/v1/priorityclasses/{ns}'}
- scene: preferences and pressure choose among nodes that other programs keep
  steps:
  - GET: /api/v1/namespaces/{ns}/serviceaccounts/default
    until: {metadata.name: default}
    keep: [kind]
    code: 200
    answer: {kind: ServiceAccount}
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', zone: a}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
        - {key: soft, effect: PreferNoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.2: null}
    keep: [kind]
    code: 200
    answer: {kind: Node}
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-b'
        labels: {scene: '{ns}', zone: b}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - GET: /api/v1/nodes/{ns}-b
    until: {spec.taints.1: null}
    keep: [kind]
    code: 200
    answer: {kind: Node}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - {name: c, image: app}
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {spec.nodeName: '*'}
    keep: [spec.nodeName]
    code: 200
    answer: {spec.nodeName: '{ns}-b'}
  - PATCH: /api/v1/nodes/{ns}-b/status
    body:
      status:
        conditions:
        - {type: Ready, status: 'True'}
        - {type: DiskPressure, status: 'True'}
    keep: [kind]
    code: 200
    answer: {kind: Node}
  - GET: /api/v1/nodes/{ns}-b
    until: {spec.taints.1.key: '*'}
    keep: [spec.taints.*.key]
    code: 200
    answer:
      spec.taints.*.key: [scene, node.kubernetes.io/disk-pressure]
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        containers:
        - {name: c, image: app}
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods/b
    until: {spec.nodeName: '*'}
    keep: [spec.nodeName]
    code: 200
    answer: {spec.nodeName: '{ns}-a'}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/api/v1/nodes/{ns}-b'}
- scene: a node reads what its pods name, and nothing beside it
  steps:
  - GET: /api/v1/namespaces/{ns}/serviceaccounts/default
    until: {metadata.name: default}
    keep: [kind]
    code: 200
    answer: {kind: ServiceAccount}
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', zone: a}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.1: null}
    keep: [kind]
    code: 200
    answer: {kind: Node}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: used}
    keep: [kind]
    code: 201
    answer: {kind: Secret}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: other}
    keep: [kind]
    code: 201
    answer: {kind: Secret}
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: used}
    keep: [kind]
    code: 201
    answer: {kind: ConfigMap}
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        hostPath: {path: /data}
        claimRef: {namespace: '{ns}', name: used}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: used}
      spec:
        volumeName: '{ns}'
        storageClassName: ''
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - {name: c, image: app}
        nodeName: '{ns}-a'
        volumes:
        - name: a
          secret: {secretName: used}
        - name: b
          configMap: {name: used}
        - name: c
          persistentVolumeClaim: {claimName: used}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/secrets/used
    as: system:node:{ns}-a/system:nodes
    until: {kind: Secret}
    keep: [kind]
    code: 200
    answer: {kind: Secret}
  - GET: /api/v1/namespaces/{ns}/configmaps/used
    as: system:node:{ns}-a/system:nodes
    keep: [kind]
    code: 200
    answer: {kind: ConfigMap}
  - GET: /api/v1/namespaces/{ns}/secrets?fieldSelector=metadata.name=used
    as: system:node:{ns}-a/system:nodes
    keep: [kind]
    code: 200
    answer: {kind: SecretList}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/used
    as: system:node:{ns}-a/system:nodes
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/persistentvolumes/{ns}
    as: system:node:{ns}-a/system:nodes
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - GET: /api/v1/namespaces/{ns}/serviceaccounts/default
    as: system:node:{ns}-a/system:nodes
    keep: [kind]
    code: 200
    answer: {kind: ServiceAccount}
  - GET: /apis/storage.k8s.io/v1/csidrivers
    as: system:node:{ns}-a/system:nodes
    keep: [kind]
    code: 200
    answer: {kind: CSIDriverList}
  - GET: /api/v1/namespaces/{ns}/secrets/other
    as: system:node:{ns}-a/system:nodes
    keep: [kind]
    code: 403
    reason: Forbidden
  - GET: /api/v1/namespaces/{ns}/secrets
    as: system:node:{ns}-a/system:nodes
    keep: [kind]
    code: 403
    reason: Forbidden
  - GET: /api/v1/secrets?fieldSelector=metadata.name=used
    as: system:node:{ns}-a/system:nodes
    keep: [kind]
    code: 403
    reason: Forbidden
  - GET: /api/v1/namespaces/default/secrets/used
    as: system:node:{ns}-a/system:nodes
    keep: [kind]
    code: 403
    reason: Forbidden
  - DELETE: /api/v1/namespaces/{ns}/secrets/used
    as: system:node:{ns}-a/system:nodes
    keep: [kind]
    code: 403
    reason: Forbidden
  - GET: /api/v1/namespaces/{ns}/secrets/used
    as: system:node:{ns}-b/system:nodes
    keep: [kind]
    code: 403
    reason: Forbidden
  - DELETE: /api/v1/namespaces/{ns}/pods/a?gracePeriodSeconds=0
    keep: [kind]
    code: 200
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/secrets/used
    as: system:node:{ns}-a/system:nodes
    until: {reason: Forbidden}
    keep: [kind]
    code: 403
    reason: Forbidden
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/api/v1/persistentvolumes/{ns}'}
- scene: a negative grace period is one second, and a pod without a node has an empty log
  steps:
  - GET: /api/v1/namespaces/{ns}/serviceaccounts/default
    until: {metadata.name: default}
    keep: [kind]
    code: 200
    answer: {kind: ServiceAccount}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - {name: c, image: app}
        schedulerName: none
        terminationGracePeriodSeconds: -5
    keep: [spec.terminationGracePeriodSeconds]
    code: 201
    answer: {spec.terminationGracePeriodSeconds: 1}
  - GET: /api/v1/namespaces/{ns}/pods/a/log
    code: 204
    answer: {}
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', zone: a}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True'}
    keep: [kind]
    code: 201
    answer: {kind: Node}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.1: null}
    keep: [kind]
    code: 200
    answer: {kind: Node}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        containers:
        - {name: c, image: app}
        nodeName: '{ns}-a'
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - DELETE: /api/v1/namespaces/{ns}/pods/b?gracePeriodSeconds=-5
    keep: [metadata.deletionGracePeriodSeconds]
    code: 200
    answer: {metadata.deletionGracePeriodSeconds: 1}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
- scene: an expression of a policy sees only what comes before it
  steps:
  - POST: /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies?dryRun=All
    body:
      apiVersion: admissionregistration.k8s.io/v1
      kind: ValidatingAdmissionPolicy
      metadata: {name: '{ns}'}
      spec:
        matchConstraints:
          resourceRules:
          - apiGroups: [example.com]
            apiVersions: [v1]
            resources: [gadgets]
            operations: [CREATE]
        validations:
        - {expression: 'true'}
        variables:
        - {name: a, expression: variables.b}
        - {name: b, expression: '1'}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.variables[0].expression'}
  - POST: /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies?dryRun=All
    body:
      apiVersion: admissionregistration.k8s.io/v1
      kind: ValidatingAdmissionPolicy
      metadata: {name: '{ns}'}
      spec:
        matchConstraints:
          resourceRules:
          - apiGroups: [example.com]
            apiVersions: [v1]
            resources: [gadgets]
            operations: [CREATE]
        validations:
        - {expression: 'true'}
        variables:
        - {name: a, expression: '1'}
        - {name: b, expression: variables.a}
    keep: [kind]
    code: 201
    answer: {kind: ValidatingAdmissionPolicy}
  - POST: /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies?dryRun=All
    body:
      apiVersion: admissionregistration.k8s.io/v1
      kind: ValidatingAdmissionPolicy
      metadata: {name: '{ns}'}
      spec:
        matchConstraints:
          resourceRules:
          - apiGroups: [example.com]
            apiVersions: [v1]
            resources: [gadgets]
            operations: [CREATE]
        validations:
        - {expression: 'true'}
        variables:
        - {name: a, expression: '1'}
        matchConditions:
        - {name: m, expression: variables.a == 1}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.matchConditions[0].expression'}
  - POST: /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies?dryRun=All
    body:
      apiVersion: admissionregistration.k8s.io/v1
      kind: ValidatingAdmissionPolicy
      metadata: {name: '{ns}'}
      spec:
        matchConstraints:
          resourceRules:
          - apiGroups: [example.com]
            apiVersions: [v1]
            resources: [gadgets]
            operations: [CREATE]
        validations:
        - {expression: 'true', messageExpression: authorizer.path('/').check('get').reason()}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.validations[0].messageExpression'}
  - POST: /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies?dryRun=All
    body:
      apiVersion: admissionregistration.k8s.io/v1
      kind: ValidatingAdmissionPolicy
      metadata: {name: '{ns}'}
      spec:
        matchConstraints:
          resourceRules:
          - apiGroups: [example.com]
            apiVersions: [v1]
            resources: [gadgets]
            operations: [CREATE]
        validations:
        - {expression: object.spec.paused}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.validations[0].expression'}
  - POST: /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies?dryRun=All
    body:
      apiVersion: admissionregistration.k8s.io/v1
      kind: ValidatingAdmissionPolicy
      metadata: {name: '{ns}'}
      spec:
        matchConstraints:
          resourceRules:
          - apiGroups: [example.com]
            apiVersions: [v1]
            resources: [gadgets]
            operations: [CREATE]
        validations:
        - {expression: request.nothing == 1}
    keep: [kind]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.validations[0].expression'}
- scene: what a write drops, fills in and counts
  steps:
  - GET: /api/v1/namespaces/{ns}/serviceaccounts/default
    until: {metadata.name: default}
    keep: [kind]
    code: 200
    answer: {kind: ServiceAccount}
  - POST: /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies
    body:
      apiVersion: admissionregistration.k8s.io/v1
      kind: ValidatingAdmissionPolicy
      metadata: {name: '{ns}'}
      spec:
        matchConstraints:
          resourceRules:
          - apiGroups: [example.com]
            apiVersions: [v1]
            resources: [gadgets]
            operations: [CREATE]
        validations:
        - {expression: 'true'}
    keep: [kind]
    code: 201
    answer: {kind: ValidatingAdmissionPolicy}
  - PATCH: /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/{ns}/status
    body:
      metadata:
        labels: {a: b}
    keep: [metadata.labels]
    code: 200
    answer: {metadata.labels: null}
  - POST: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices
    body:
      apiVersion: discovery.k8s.io/v1
      kind: EndpointSlice
      metadata: {name: a}
      addressType: IPv4
      endpoints:
      - addresses: [192.0.2.1]
        deprecatedTopology: {a: b}
    keep: [endpoints.0.deprecatedTopology]
    code: 201
    answer: {endpoints.0.deprecatedTopology: null}
  - PATCH: /apis/discovery.k8s.io/v1/namespaces/{ns}/endpointslices/a
    body:
      metadata:
        labels: {a: b}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - POST: /apis/storage.k8s.io/v1/csidrivers
    body:
      apiVersion: storage.k8s.io/v1
      kind: CSIDriver
      metadata: {name: '{ns}'}
      spec: {}
    keep: [metadata.generation]
    code: 201
    answer: {metadata.generation: null}
  - PATCH: /apis/storage.k8s.io/v1/csidrivers/{ns}
    body:
      spec: {podInfoOnMount: true}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 1}
  - POST: /api/v1/namespaces/{ns}/serviceaccounts
    body:
      apiVersion: v1
      kind: ServiceAccount
      metadata: {name: a}
      secrets:
      - {name: a, namespace: b}
    keep: [secrets.0.name, secrets.0.namespace]
    code: 201
    answer: {secrets.0.name: a, secrets.0.namespace: null}
  - POST: /api/v1/namespaces/{ns}/pods?dryRun=All
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: a
        annotations: {container.apparmor.security.beta.kubernetes.io/c: localhost/own}
      spec:
        containers:
        - {name: c, image: app}
        securityContext:
          appArmorProfile: {type: RuntimeDefault}
    keep: [spec.containers.0.securityContext]
    code: 201
    answer:
      spec.containers.0.securityContext:
        appArmorProfile: {type: Localhost, localhostProfile: own}
  after:
  - {DELETE: '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/{ns}'}
  - {DELETE: '/apis/storage.k8s.io/v1/csidrivers/{ns}'}
