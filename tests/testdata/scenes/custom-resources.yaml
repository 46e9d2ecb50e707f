- scene: a new definition has its names accepted and is established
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
          kind: Widget
          plural: widgets
          shortNames: [wd]
          categories: [all]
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
                  properties:
                    size: {type: integer}
    keep: [spec, metadata.generation]
    code: 201
    answer:
      spec:
        group: '{ns}.example.com'
        names:
          plural: widgets
          singular: widget
          shortNames: [wd]
          kind: Widget
          listKind: WidgetList
          categories: [all]
        scope: Namespaced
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
                  properties:
                    size: {type: integer}
        conversion: {strategy: None}
      metadata.generation: 1
  - GET: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    until:
      status.conditions.*.status: ['True', 'True']
    keep: [status.conditions.*.type, status.conditions.*.reason, status.acceptedNames, status.storedVersions]
    code: 200
    answer:
      status.conditions.*.type: [NamesAccepted, Established]
      status.conditions.*.reason: [NoConflicts, InitialNamesAccepted]
      status.acceptedNames:
        plural: widgets
        singular: widget
        shortNames: [wd]
        kind: Widget
        listKind: WidgetList
        categories: [all]
      status.storedVersions: [v1]
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [apiVersion, kind, items]
    code: 200
    answer:
      apiVersion: '{ns}.example.com/v1'
      kind: WidgetList
      items: []
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: discovery prefers the most stable and newest version and leaves out those not served
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
        versions:
        - name: v1alpha1
          served: true
          storage: false
          schema:
            openAPIV3Schema:
              type: object
              properties:
                spec:
                  type: object
                  properties:
                    size: {type: integer}
        - name: v1beta2
          served: true
          storage: false
          schema:
            openAPIV3Schema:
              type: object
              properties:
                spec:
                  type: object
                  properties:
                    size: {type: integer}
        - name: v1
          served: true
          storage: true
          schema:
            openAPIV3Schema:
              type: object
              properties:
                spec:
                  type: object
                  properties:
                    size: {type: integer}
        - name: v2
          served: false
          storage: false
          schema:
            openAPIV3Schema:
              type: object
              properties:
                spec:
                  type: object
                  properties:
                    size: {type: integer}
        - name: v10beta1
          served: true
          storage: false
          schema:
            openAPIV3Schema:
              type: object
              properties:
                spec:
                  type: object
                  properties:
                    size: {type: integer}
        - name: other
          served: true
          storage: false
          schema:
            openAPIV3Schema:
              type: object
              properties:
                spec:
                  type: object
                  properties:
                    size: {type: integer}
    keep: [kind]
    code: 201
    answer: {kind: CustomResourceDefinition}
  - GET: /apis/{ns}.example.com
    until:
      versions.*.version: [v1, v10beta1, v1beta2, v1alpha1, other]
    keep: [versions.*.version, preferredVersion.version]
    code: 200
    answer:
      versions.*.version: [v1, v10beta1, v1beta2, v1alpha1, other]
      preferredVersion.version: v1
  - {GET: '/apis/{ns}.example.com/v2', code: 404, reason: null}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: custom objects are created, read, replaced, patched and deleted like built-in ones
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1, color: red}
    code: 201
    answer:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {creationTimestamp: '*', generation: 1, name: w, namespace: '{ns}', resourceVersion: '*', uid: '*'}
      spec: {color: red, size: 1}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    save: {rv: metadata.resourceVersion}
    keep: [spec, metadata.generation]
    code: 200
    answer:
      spec: {color: red, size: 1}
      metadata.generation: 1
  - PUT: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w, resourceVersion: '{rv}'}
      spec: {size: 2}
    keep: [spec, metadata.generation]
    code: 200
    answer:
      spec: {size: 2}
      metadata.generation: 2
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      spec: {color: blue}
    keep: [spec, metadata.generation]
    code: 200
    answer:
      spec: {color: blue, size: 2}
      metadata.generation: 3
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    type: jsonpatch
    body:
    - {op: remove, path: /spec/size}
    keep: [spec]
    code: 200
    answer:
      spec: {color: blue}
  - DELETE: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    keep: [kind, status, details.name, details.group, details.kind]
    code: 200
    answer: {kind: Status, status: Success, details.name: w, details.group: '{ns}.example.com', details.kind: widgets}
  - {GET: '/apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w', code: 404, reason: NotFound}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a custom object is not replaced without a resource version, nor created by a replacement
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1}
    save: {rv: metadata.resourceVersion}
    keep: [spec]
    code: 201
    answer:
      spec: {size: 1}
  - PUT: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 2}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.resourceVersion}
  - PUT: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w, resourceVersion: '{rv}'}
      spec: {size: 2}
    keep: [spec]
    code: 200
    answer:
      spec: {size: 2}
  - PUT: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w, resourceVersion: '{rv}'}
      spec: {size: 3}
    code: 409
    reason: Conflict
  - PUT: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/x
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec: {size: 3}
    code: 404
    reason: NotFound
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: custom objects are selected by labels and by name
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata:
        name: a
        labels: {tier: web}
    keep: [metadata.labels]
    code: 201
    answer:
      metadata.labels: {tier: web}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata:
        name: b
        labels: {tier: db}
    keep: [metadata.labels]
    code: 201
    answer:
      metadata.labels: {tier: db}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: c}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: c}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets?labelSelector=tier in (web,db),tier!=db
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [a]
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets?labelSelector=!tier
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [c]
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets?fieldSelector=metadata.name=b
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [b]
  - GET: /apis/{ns}.example.com/v1/widgets?fieldSelector=metadata.namespace={ns}
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [a, b, c]
  - {GET: '/apis/{ns}.example.com/v1/namespaces/{ns}/widgets?fieldSelector=spec.size=1', code: 400, reason: BadRequest}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a body for another kind, version or name is refused
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Gadget
      metadata: {name: w}
      spec: {size: 1}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: kind}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v2'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1}
    code: 400
    reason: BadRequest
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      kind: Widget
      metadata: {name: w}
    code: 400
    reason: BadRequest
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: Not_A_Name}
      spec: {size: 1}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.name}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1}
    keep: [spec]
    code: 201
    answer:
      spec: {size: 1}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1}
    code: 409
    reason: AlreadyExists
  - PUT: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/other
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1}
    code: 400
    reason: BadRequest
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a custom object gets a generated name, and its metadata is checked
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {generateName: w-}
    keep: [metadata.generateName, metadata.generation]
    code: 201
    answer: {metadata.generateName: w-, metadata.generation: 1}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata:
        name: w
        labels: {a b: c}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.labels}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata:
        name: w
        labels: {a: 1}
    code: 400
    reason: BadRequest
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: metadata.name}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a custom object with a finalizer stays until its controller takes that off
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata:
        name: w
        finalizers: [example.com/hold]
      spec: {size: 1}
    keep: [metadata.generation]
    code: 201
    answer: {metadata.generation: 1}
  - DELETE: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    until: {metadata.deletionTimestamp: '*'}
    keep: [kind, metadata.finalizers, metadata.deletionGracePeriodSeconds, metadata.generation]
    code: 200
    answer:
      kind: Widget
      metadata.finalizers: [example.com/hold]
      metadata.deletionGracePeriodSeconds: 0
      metadata.generation: 2
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      spec: {size: 2}
    keep: [spec, metadata.generation]
    code: 200
    answer:
      spec: {size: 2}
      metadata.generation: 3
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      metadata:
        finalizers: [example.com/hold, example.com/more]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: metadata.finalizers}
    - {reason: FieldValueForbidden, field: metadata.finalizers}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      metadata:
        finalizers: []
    keep: [spec]
    code: 200
    answer:
      spec: {size: 2}
  - {GET: '/apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w', code: 404, reason: NotFound}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: fields that the schema does not know are dropped
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    inner:
                      type: object
                      properties:
                        a: {type: string}
                    free:
                      type: object
                      additionalProperties: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec:
        size: 1
        shape: round
        inner: {a: x, b: y}
        free: {any: thing}
      extra: 1
    until:
      spec:
        free: {any: thing}
        inner: {a: x}
        size: 1
      extra: null
    keep: [spec]
    code: 201
    answer:
      spec:
        free: {any: thing}
        inner: {a: x}
        size: 1
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets?fieldValidation=Strict
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec: {size: 1, shape: round}
    code: 400
    reason: BadRequest
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets?fieldValidation=Ignore
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec: {size: 1, shape: round}
    until:
      spec: {size: 1}
    keep: [spec]
    code: 201
    answer:
      spec: {size: 1}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: unknown fields stay where the schema preserves them, but known ones below are still checked and pruned
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    free:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      properties:
                        size: {type: integer}
                        inner:
                          type: object
                          properties:
                            a: {type: string}
                    tight:
                      type: object
                      properties:
                        a: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec:
        free:
          any:
            deep: [1, two]
          inner: {a: x, b: y}
        tight: {a: x, b: y}
    until:
      spec:
        free:
          any:
            deep: [1, two]
          inner: {a: x}
        tight: {a: x}
    keep: [spec]
    code: 201
    answer:
      spec:
        free:
          any:
            deep: [1, two]
          inner: {a: x}
        tight: {a: x}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec:
        free: {size: big}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueTypeInvalid, field: spec.free.size}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: defaults fill what is absent, at every level that is there
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer, default: 3}
                    inner:
                      type: object
                      properties:
                        a: {type: string, default: x}
                    filled:
                      type: object
                      default: {}
                      properties:
                        a: {type: string, default: y}
                    list:
                      type: array
                      items:
                        type: object
                        properties:
                          name: {type: string}
                          port: {type: integer, default: 80}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {}
    until:
      spec:
        filled: {a: y}
        size: 3
    keep: [spec]
    code: 201
    answer:
      spec:
        filled: {a: y}
        size: 3
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec:
        size: 0
        inner: {}
        list:
        - {name: a}
        - {name: b, port: 81}
    until:
      spec:
        filled: {a: y}
        inner: {a: x}
        list:
        - {name: a, port: 80}
        - {name: b, port: 81}
        size: 0
    keep: [spec]
    code: 201
    answer:
      spec:
        filled: {a: y}
        inner: {a: x}
        list:
        - {name: a, port: 80}
        - {name: b, port: 81}
        size: 0
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: y}
    until: {spec: null}
    keep: [kind]
    code: 201
    answer: {kind: Widget}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/x
    body:
      spec: {size: null}
    until:
      spec:
        filled: {a: y}
        inner: {a: x}
        list:
        - {name: a, port: 80}
        - {name: b, port: 81}
        size: 3
    keep: [spec]
    code: 200
    answer:
      spec:
        filled: {a: y}
        inner: {a: x}
        list:
        - {name: a, port: 80}
        - {name: b, port: 81}
        size: 3
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a default added later shows on objects stored before
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1}
    save: {rv: metadata.resourceVersion}
    keep: [spec]
    code: 201
    answer:
      spec: {size: 1}
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    type: jsonpatch
    body:
    - {op: add, path: /spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/color/default, value: red}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    until: {spec.color: red, metadata.resourceVersion: '{rv}'}
    keep: [spec, metadata.generation]
    code: 200
    answer:
      spec: {color: red, size: 1}
      metadata.generation: 1
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [items.*.spec]
    code: 200
    answer:
      items.*.spec:
      - {color: red, size: 1}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a field taken out of the schema is no longer shown, and comes back with it
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1, color: red}
    keep: [spec]
    code: 201
    answer:
      spec: {color: red, size: 1}
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    type: jsonpatch
    body:
    - {op: move, from: /spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/color, path: /spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/paint}
    keep: [kind]
    code: 200
    answer: {kind: CustomResourceDefinition}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    until:
      spec: {size: 1}
    keep: [spec]
    code: 200
    answer:
      spec: {size: 1}
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    type: jsonpatch
    body:
    - {op: move, from: /spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/paint, path: /spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/color}
    keep: [kind]
    code: 200
    answer: {kind: CustomResourceDefinition}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    until:
      spec: {size: 1, color: red}
    keep: [spec]
    code: 200
    answer:
      spec: {color: red, size: 1}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: an embedded object must say what it is
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    template: {type: object, x-kubernetes-embedded-resource: true, x-kubernetes-preserve-unknown-fields: true}
                    shop:
                      type: object
                      x-kubernetes-embedded-resource: true
                      properties:
                        spec:
                          type: object
                          properties:
                            a: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec:
        template:
          apiVersion: v1
          kind: ConfigMap
          metadata:
            name: x
            labels: {a: b}
            nonsense: 1
          data: {a: b}
        shop:
          apiVersion: v1
          kind: Shop
          metadata: {name: y}
          spec: {a: x, b: y}
          extra: 1
    until:
      spec:
        shop:
          apiVersion: v1
          kind: Shop
          metadata: {name: y}
          spec: {a: x}
        template:
          apiVersion: v1
          data: {a: b}
          kind: ConfigMap
          metadata:
            labels: {a: b}
            name: x
    keep: [spec]
    code: 201
    answer:
      spec:
        shop:
          apiVersion: v1
          kind: Shop
          metadata: {name: y}
          spec: {a: x}
        template:
          apiVersion: v1
          data: {a: b}
          kind: ConfigMap
          metadata:
            labels: {a: b}
            name: x
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec:
        template:
          data: {a: b}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec.template.apiVersion}
    - {reason: FieldValueRequired, field: spec.template.kind}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec:
        template:
          apiVersion: v1
          kind: ConfigMap
          metadata:
            labels: [a]
    code: 400
    reason: BadRequest
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: bounds may be exclusive, numbers have steps, maps have a size
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    part: {type: number, minimum: 0, exclusiveMinimum: true, maximum: 1, exclusiveMaximum: true}
                    even: {type: integer, multipleOf: 2}
                    map:
                      type: object
                      minProperties: 1
                      maxProperties: 2
                      additionalProperties: {type: integer}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec:
        part: 0.5
        even: 4
        map: {a: 1}
    keep: [spec]
    code: 201
    answer:
      spec:
        even: 4
        map: {a: 1}
        part: 0.5
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec:
        part: 0
        even: 3
        map: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.even}
    - {reason: FieldValueInvalid, field: spec.map}
    - {reason: FieldValueInvalid, field: spec.part}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec:
        part: 1
        map: {a: 1, b: 2, c: 3}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueTooMany, field: spec.map}
    - {reason: FieldValueInvalid, field: spec.part}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec:
        map: {a: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueTypeInvalid, field: spec.map.a}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: one of several shapes, none of another
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    a: {type: string}
                    b: {type: string}
                    c: {type: string}
                  oneOf:
                  - required: [a]
                  - required: [b]
                  not:
                    required: [c]
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {a: x}
    keep: [spec]
    code: 201
    answer:
      spec: {a: x}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: <nil>}
    - {reason: FieldValueRequired, field: spec.a}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec: {a: x, b: y}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: <nil>}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec: {a: x, c: y}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: <nil>}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: whole numbers keep all their digits, and a fraction is no integer
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    small: {type: integer, format: int32}
                    part: {type: number}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 9007199254740993, part: 0.1}
    keep: [spec]
    code: 201
    answer:
      spec: {part: 0.1, size: 9007199254740993}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec: {size: 1.5}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueTypeInvalid, field: spec.size}
    - {reason: FieldValueInvalid, field: <nil>}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: y}
      spec: {size: 2.0, part: 3}
    keep: [spec]
    code: 201
    answer:
      spec: {part: 3, size: 2}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec: {small: 3000000000}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: <nil>}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a rule over several fields refuses what breaks it
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  x-kubernetes-validations:
                  - {rule: self.min <= self.max, message: min is above max}
                  properties:
                    min: {type: integer}
                    max: {type: integer}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {min: 1, max: 2}
    keep: [spec]
    code: 201
    answer:
      spec: {max: 2, min: 1}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      spec: {min: 3}
    until: {details.causes.0.message: 'Invalid value: min is above max'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec: {min: 1}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a rule can name the field, the reason and a message made from the values
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  x-kubernetes-validations:
                  - {rule: self.size <= self.limit, fieldPath: .size, reason: FieldValueForbidden, messageExpression: self.owner + ' wants too much'}
                  - {rule: '!has(self.old)', fieldPath: .old, reason: FieldValueInvalid}
                  - {rule: has(self.owner), fieldPath: .owner, reason: FieldValueRequired}
                  properties:
                    size: {type: integer}
                    limit: {type: integer}
                    old: {type: string}
                    owner: {type: string, maxLength: 20}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1, limit: 2, owner: me}
    keep: [spec]
    code: 201
    answer:
      spec: {limit: 2, owner: me, size: 1}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      spec: {size: 3}
    until: {details.causes.0.message: 'Forbidden: me wants too much'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.size}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      spec: {old: x, owner: null}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.old}
    - {reason: FieldValueRequired, field: spec.owner}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a transition rule may also look at the creation
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  x-kubernetes-validations:
                  - {rule: 'oldSelf.hasValue() ? self.size >= oldSelf.value().size : self.size == 1', optionalOldSelf: true}
                  properties:
                    size: {type: integer}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 2}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1}
    keep: [spec]
    code: 201
    answer:
      spec: {size: 1}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      spec: {size: 4}
    keep: [spec]
    code: 200
    answer:
      spec: {size: 4}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      spec: {size: 3}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a definition whose rules do not compile or would cost too much is refused
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  x-kubernetes-validations:
                  - {rule: self.size >}
                  properties:
                    size: {type: integer}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.validation.openAPIV3Schema.properties[spec].x-kubernetes-validations[0].rule'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  x-kubernetes-validations:
                  - {rule: self.sise > 0}
                  properties:
                    size: {type: integer}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.validation.openAPIV3Schema.properties[spec].x-kubernetes-validations[0].rule'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  x-kubernetes-validations:
                  - {rule: self.size}
                  properties:
                    size: {type: integer}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.validation.openAPIV3Schema.properties[spec].x-kubernetes-validations[0].rule'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  x-kubernetes-validations:
                  - {rule: 'self.a.all(x, self.a.all(y, x == y))'}
                  properties:
                    a:
                      type: array
                      items: {type: string}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: 'spec.validation.openAPIV3Schema.properties[spec].x-kubernetes-validations[0].rule'}
    - {reason: FieldValueForbidden, field: 'spec.validation.openAPIV3Schema.properties[spec].x-kubernetes-validations[0].rule'}
    - {reason: FieldValueForbidden, field: spec.validation.openAPIV3Schema}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  x-kubernetes-validations:
                  - {rule: 'true', fieldPath: .none}
                  properties:
                    size: {type: integer}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.validation.openAPIV3Schema.properties[spec].x-kubernetes-validations[0].fieldPath'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    a:
                      type: array
                      items:
                        type: string
                        x-kubernetes-validations:
                        - {rule: self == oldSelf}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: 'spec.validation.openAPIV3Schema.properties[spec].properties[a].items.x-kubernetes-validations[0].rule'}
    - {reason: FieldValueInvalid, field: 'spec.validation.openAPIV3Schema.properties[spec].properties[a].items.x-kubernetes-validations[0].rule'}
    - {reason: FieldValueForbidden, field: 'spec.validation.openAPIV3Schema.properties[spec].properties[a].items.x-kubernetes-validations[0].rule'}
    - {reason: FieldValueForbidden, field: spec.validation.openAPIV3Schema}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  x-kubernetes-validations:
                  - {rule: 'self.a.all(x, self.a.all(y, x == y))'}
                  properties:
                    a:
                      type: array
                      maxItems: 10
                      items: {type: string, maxLength: 10}
    keep: [kind]
    code: 201
    answer: {kind: CustomResourceDefinition}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a value that broke a new rule may stay as long as it is untouched
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    inner:
                      type: object
                      properties:
                        size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec:
        inner: {size: 5}
        color: red
    keep: [spec]
    code: 201
    answer:
      spec:
        color: red
        inner: {size: 5}
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    type: jsonpatch
    body:
    - op: add
      path: /spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/inner/x-kubernetes-validations
      value:
      - {rule: self.size < 3}
    keep: [kind]
    code: 200
    answer: {kind: CustomResourceDefinition}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets?dryRun=All
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec:
        inner: {size: 5}
    until: {reason: Invalid}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.inner}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      spec: {color: blue}
    keep: [spec]
    code: 200
    answer:
      spec:
        color: blue
        inner: {size: 5}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      spec:
        inner: {size: 6}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.inner}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      spec:
        inner: {size: 1}
    keep: [spec]
    code: 200
    answer:
      spec:
        color: blue
        inner: {size: 1}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: without a status subresource status is an ordinary field
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
                status:
                  type: object
                  properties:
                    ready: {type: integer}
                    phase: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1}
      status: {ready: 1}
    keep: [spec, status, metadata.generation]
    code: 201
    answer:
      spec: {size: 1}
      status: {ready: 1}
      metadata.generation: 1
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      status: {ready: 2}
    keep: [status, metadata.generation]
    code: 200
    answer:
      status: {ready: 2}
      metadata.generation: 2
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      metadata:
        labels: {a: b}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - {GET: '/apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w/status', code: 404, reason: NotFound}
  - {GET: '/apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w/scale', code: 404, reason: NotFound}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a controller applies the status of a custom object, the user its spec
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
                status:
                  type: object
                  properties:
                    ready: {type: integer}
                    phase: {type: string}
          subresources:
            status: {}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w?fieldManager=alice
    type: apply
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1}
      status: {ready: 7}
    until:
      status: null
      metadata.managedFields.0.fieldsV1:
        f:spec:
          f:size: {}
    keep: [spec]
    code: 201
    answer:
      spec: {size: 1}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w/status?fieldManager=bob
    type: apply
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 5}
      status: {ready: 1, phase: Up}
    until:
      metadata.managedFields.1.fieldsV1:
        f:status:
          f:phase: {}
          f:ready: {}
      metadata.managedFields.*.manager: [alice, bob]
      metadata.managedFields.*.subresource: [null, status]
    keep: [spec, status]
    code: 200
    answer:
      spec: {size: 1}
      status: {phase: Up, ready: 1}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w/status?fieldManager=bob
    type: apply
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      status: {ready: 1}
    until:
      status: {ready: 1}
    keep: [spec, metadata.generation]
    code: 200
    answer:
      spec: {size: 1}
      metadata.generation: 1
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w/status?fieldManager=carol
    type: apply
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      status: {ready: 2}
    code: 409
    reason: Conflict
    causes:
    - {reason: FieldManagerConflict, field: .status.ready}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/none/status?fieldManager=bob
    type: apply
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: none}
      status: {ready: 1}
    code: 404
    reason: NotFound
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: the right to a custom resource does not reach its status
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
                status:
                  type: object
                  properties:
                    ready: {type: integer}
                    phase: {type: string}
          subresources:
            status: {}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1}
    keep: [spec]
    code: 201
    answer:
      spec: {size: 1}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: user}
      rules:
      - apiGroups: ['{ns}.example.com']
        resources: [widgets]
        verbs: [get, patch]
    keep: [rules]
    code: 201
    answer:
      rules:
      - verbs: [get, patch]
        apiGroups: ['{ns}.example.com']
        resources: [widgets]
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: user}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: user}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: '{ns}-alice'}
    keep: [kind]
    code: 201
    answer: {kind: RoleBinding}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    as: '{ns}-alice'
    until: {kind: Widget}
    keep: [spec]
    code: 200
    answer:
      spec: {size: 1}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    as: '{ns}-alice'
    body:
      spec: {size: 2}
    keep: [spec]
    code: 200
    answer:
      spec: {size: 2}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w/status
    as: '{ns}-alice'
    body:
      status: {ready: 2}
    code: 403
    reason: Forbidden
  - {GET: '/apis/{ns}.example.com/v1/namespaces/{ns}/widgets', as: '{ns}-alice', code: 403, reason: Forbidden}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a scale can be set but not read while the object has no replicas
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer, maximum: 10}
                status:
                  type: object
                  properties:
                    ready: {type: integer}
                    selector: {type: string}
          subresources:
            status: {}
            scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.ready}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {}
    keep: [kind]
    code: 201
    answer: {kind: Widget}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w/scale
    code: 500
    reason: InternalError
    causes:
    - {reason: null, field: null}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w/scale
    body:
      spec: {replicas: 3}
    keep: [spec]
    code: 200
    answer:
      spec: {replicas: 3}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w/scale
    keep: [spec]
    code: 200
    answer:
      spec: {replicas: 3}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    keep: [spec]
    code: 200
    answer:
      spec: {size: 3}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: printer columns appear in tables
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
                status:
                  type: object
                  properties:
                    ready: {type: integer}
                    phase: {type: string}
          additionalPrinterColumns:
          - {name: Size, type: integer, jsonPath: .spec.size, description: How many.}
          - {name: Color, type: string, jsonPath: .spec.color, priority: 1}
          - {name: Phase, type: string, jsonPath: .status.phase}
          - {name: Ready, type: boolean, jsonPath: .spec.color}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 2, color: red}
    keep: [kind]
    code: 201
    answer: {kind: Widget}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec: {}
    keep: [kind]
    code: 201
    answer: {kind: Widget}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    accept: table
    keep: [kind, columnDefinitions.*.name, columnDefinitions.*.type, columnDefinitions.*.priority, columnDefinitions.1.description, rows.0.cells, rows.1.cells, rows.*.object.kind, rows.*.object.metadata.name]
    code: 200
    answer:
      kind: Table
      columnDefinitions.*.name: [Name, Size, Color, Phase, Ready]
      columnDefinitions.*.type: [string, integer, string, string, boolean]
      columnDefinitions.*.priority: [0, 0, 1, 0, 0]
      columnDefinitions.1.description: How many.
      rows.0.cells: [w, 2, red, null, null]
      rows.1.cells: [x, null, null, null, null]
      rows.*.object.kind: [PartialObjectMetadata, PartialObjectMetadata]
      rows.*.object.metadata.name: [w, x]
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    accept: table
    keep: [rows.*.cells]
    code: 200
    answer:
      rows.*.cells:
      - [w, 2, red, null, null]
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: without printer columns a table shows name and age
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 2}
    keep: [kind]
    code: 201
    answer: {kind: Widget}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    accept: table
    keep: [columnDefinitions.*.name, columnDefinitions.*.type, columnDefinitions.*.format, rows.0.cells.0]
    code: 200
    answer:
      columnDefinitions.*.name: [Name, Age]
      columnDefinitions.*.type: [string, date]
      columnDefinitions.*.format: [name, '']
      rows.0.cells.0: w
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: selectable fields and printer columns must be plain paths to plain values
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
          selectableFields:
          - {jsonPath: .spec.shape}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.selectableFields[0].jsonPath'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
          selectableFields:
          - {jsonPath: .spec}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.selectableFields[0].jsonPath'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
          selectableFields:
          - {jsonPath: .metadata.name}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.selectableFields[0].jsonPath'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
          additionalPrinterColumns:
          - {name: Size, type: int, jsonPath: .spec.size}
          - {name: Color, type: string}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.additionalPrinterColumns[0].type'}
    - {reason: FieldValueRequired, field: 'spec.additionalPrinterColumns[1].JSONPath'}
- scene: a version that is no longer served disappears while its objects stay
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
        - name: v2
          served: true
          storage: false
          schema:
            openAPIV3Schema:
              type: object
              properties:
                spec:
                  type: object
                  properties:
                    size: {type: integer}
                    shape: {type: string, default: round}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v2/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v2'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1}
    keep: [apiVersion]
    code: 201
    answer: {apiVersion: '{ns}.example.com/v2'}
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    type: jsonpatch
    body:
    - {op: replace, path: /spec/versions/1/served, value: false}
    keep: [spec.versions.*.served]
    code: 200
    answer:
      spec.versions.*.served: [true, false]
  - GET: /apis/{ns}.example.com/v2/namespaces/{ns}/widgets
    until: {text: '404 page not found

        '}
    code: 404
    reason: null
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    keep: [apiVersion, spec]
    code: 200
    answer:
      apiVersion: '{ns}.example.com/v1'
      spec: {size: 1}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a version that holds stored objects cannot be taken out before the status says so
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
        - name: v2
          served: true
          storage: false
          schema:
            openAPIV3Schema:
              type: object
              properties:
                spec:
                  type: object
                  properties:
                    size: {type: integer}
                    shape: {type: string, default: round}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - GET: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    keep: [status.storedVersions]
    code: 200
    answer:
      status.storedVersions: [v1]
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    type: jsonpatch
    body:
    - {op: replace, path: /spec/versions/0/storage, value: false}
    - {op: replace, path: /spec/versions/1/storage, value: true}
    keep: [status.storedVersions]
    code: 200
    answer:
      status.storedVersions: [v1, v2]
  - GET: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    keep: [status.storedVersions]
    code: 200
    answer:
      status.storedVersions: [v1, v2]
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    type: jsonpatch
    body:
    - {op: remove, path: /spec/versions/0}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'status.storedVersions[0]'}
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com/status
    body:
      status:
        storedVersions: [v2]
    keep: [status.storedVersions]
    code: 200
    answer:
      status.storedVersions: [v2]
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    type: jsonpatch
    body:
    - {op: remove, path: /spec/versions/0}
    keep: [spec.versions.*.name]
    code: 200
    answer:
      spec.versions.*.name: [v2]
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {text: '404 page not found

        '}
    code: 404
    reason: null
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a keyed list and a set hold nothing twice
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    ports:
                      type: array
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys: [port, protocol]
                      items:
                        type: object
                        required: [port]
                        properties:
                          port: {type: integer}
                          protocol: {type: string, default: TCP}
                          name: {type: string}
                    tags:
                      type: array
                      x-kubernetes-list-type: set
                      items: {type: string}
                    args:
                      type: array
                      items: {type: string}
                    whole:
                      type: object
                      x-kubernetes-map-type: atomic
                      additionalProperties: {type: string}
                    labels:
                      type: object
                      additionalProperties: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec:
        ports:
        - {port: 1}
        - {port: 1, protocol: UDP}
        tags: [a, b]
        args: [a, a]
    keep: [spec]
    code: 201
    answer:
      spec:
        args: [a, a]
        ports:
        - {port: 1, protocol: TCP}
        - {port: 1, protocol: UDP}
        tags: [a, b]
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec:
        ports:
        - {port: 1}
        - {port: 1, protocol: TCP}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueDuplicate, field: 'spec.ports[1]'}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec:
        tags: [a, b, a]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueDuplicate, field: 'spec.tags[2]'}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec:
        ports:
        - {protocol: UDP}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.ports[0].port'}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: an apply of a custom object is defaulted and validated, and an unknown field refused
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer, maximum: 5}
                    color: {type: string, default: red}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w?fieldManager=alice
    type: apply
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1, shape: round}
    code: 500
    reason: null
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w?fieldManager=alice
    type: apply
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 1}
    until:
      spec: {color: red, size: 1}
      metadata.managedFields.0.fieldsV1:
        f:spec:
          f:size: {}
    keep: [spec, metadata.generation]
    code: 201
    answer:
      spec: {color: red, size: 1}
      metadata.generation: 1
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w?fieldManager=alice
    type: apply
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: 9}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.size}
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w?fieldManager=alice
    type: apply
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {size: big}
    code: 500
    reason: null
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: list types and keys of a schema must make sense
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    a:
                      type: array
                      x-kubernetes-list-type: map
                      items:
                        type: object
                        properties:
                          k: {type: string}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.validation.openAPIV3Schema.properties[spec].properties[a].x-kubernetes-list-map-keys'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    a:
                      type: array
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys: [k]
                      items:
                        type: object
                        properties:
                          k: {type: string}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.validation.openAPIV3Schema.properties[spec].properties[a].items.properties[k].default'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    a:
                      type: array
                      x-kubernetes-list-type: set
                      items:
                        type: object
                        properties:
                          k: {type: string}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.validation.openAPIV3Schema.properties[spec].properties[a].items.x-kubernetes-map-type'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    a: {type: string, x-kubernetes-list-type: set}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.validation.openAPIV3Schema.properties[spec].properties[a].type'}
- scene: the name of a definition is its plural and its group
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widget.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.name}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Everywhere
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: spec.scope}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget}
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
                  properties:
                    size: {type: integer}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: metadata.name}
    - {reason: FieldValueRequired, field: spec.names.plural}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: widget s, plural: widgets}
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
                  properties:
                    size: {type: integer}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.names.singular}
    - {reason: FieldValueInvalid, field: spec.names.kind}
    - {reason: FieldValueInvalid, field: spec.names.listKind}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets, listKind: Widget}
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
                  properties:
                    size: {type: integer}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.names.listKind}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
        preserveUnknownFields: true
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.preserveUnknownFields}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.k8s.io'}
      spec:
        group: '{ns}.k8s.io'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'metadata.annotations[api-approved.kubernetes.io]'}
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
        conversion: {strategy: Webhook}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec.conversion.webhookClientConfig}
    - {reason: FieldValueRequired, field: spec.conversion.conversionReviewVersions}
- scene: scope, group and plural of a definition stay, short names may change
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    body:
      spec: {scope: Cluster}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.scope}
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    body:
      spec: {group: other.example.com}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.group}
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    body:
      spec:
        names: {kind: Gadget, listKind: GadgetList}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.names.kind}
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    body:
      spec:
        names:
          shortNames: [wd]
    keep: [spec.names]
    code: 200
    answer:
      spec.names:
        plural: widgets
        singular: widget
        shortNames: [wd]
        kind: Widget
        listKind: WidgetList
  - GET: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    until:
      status.acceptedNames.shortNames: [wd]
    keep: [status.acceptedNames, metadata.generation]
    code: 200
    answer:
      status.acceptedNames:
        plural: widgets
        singular: widget
        shortNames: [wd]
        kind: Widget
        listKind: WidgetList
      metadata.generation: 2
  - GET: /apis/{ns}.example.com/v1
    until:
      resources.0.shortNames: [wd]
    keep: [resources.*.shortNames]
    code: 200
    answer:
      resources.*.shortNames:
      - [wd]
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a definition can be applied, with the empty status that generators write
  steps:
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com?fieldManager=alice
    type: apply
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
      status:
        acceptedNames: {kind: '', plural: ''}
        conditions: []
        storedVersions: []
    keep: [metadata.name, spec.names]
    code: 201
    answer:
      metadata.name: widgets.{ns}.example.com
      spec.names: {plural: widgets, singular: widget, kind: Widget, listKind: WidgetList}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind]
    code: 200
    answer: {kind: WidgetList}
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com?fieldManager=alice
    type: apply
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    shape: {type: string}
    keep: [metadata.generation, spec.versions]
    code: 200
    answer:
      metadata.generation: 2
      spec.versions:
      - name: v1
        served: true
        storage: true
        schema:
          openAPIV3Schema:
            type: object
            properties:
              spec:
                type: object
                properties:
                  shape: {type: string}
                  size: {type: integer}
  - PATCH: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com?fieldManager=bob
    type: apply
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: string}
    code: 409
    reason: Conflict
    causes:
    - {reason: FieldManagerConflict, field: .spec.versions}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets?fieldValidation=Strict
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: w}
      spec: {shape: round}
    until: {spec.shape: round}
    keep: [spec]
    code: 201
    answer:
      spec: {shape: round}
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: a deleted definition waits for the finalizers of its objects and takes no new ones
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata:
        name: w
        finalizers: [example.com/hold]
      spec: {size: 1}
    keep: [spec]
    code: 201
    answer:
      spec: {size: 1}
  - DELETE: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    keep: [kind]
    code: 200
    answer: {kind: CustomResourceDefinition}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    until: {metadata.deletionTimestamp: '*'}
    keep: [metadata.finalizers]
    code: 200
    answer:
      metadata.finalizers: [example.com/hold]
  - GET: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    until: {status.conditions.2.type: Terminating}
    keep: [status.conditions.*.type, status.conditions.*.status]
    code: 200
    answer:
      status.conditions.*.type: [NamesAccepted, Established, Terminating]
      status.conditions.*.status: ['True', 'True', 'True']
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: x}
      spec: {size: 1}
    until: {reason: Forbidden}
    code: 403
    reason: Forbidden
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      metadata: {finalizers: null}
    keep: [spec]
    code: 200
    answer:
      spec: {size: 1}
  - GET: /apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com
    until: {code: 404}
    code: 404
    reason: NotFound
  after:
  - PATCH: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    body:
      metadata: {finalizers: null}
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
- scene: collection follows owners from a built-in object through a custom one to another
  steps:
  - POST: /apis/apiextensions.k8s.io/v1/customresourcedefinitions
    body:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: 'widgets.{ns}.example.com'}
      spec:
        group: '{ns}.example.com'
        scope: Namespaced
        names: {kind: Widget, plural: widgets}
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
                  properties:
                    size: {type: integer}
                    color: {type: string}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'widgets.{ns}.example.com'}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    until: {kind: WidgetList}
    keep: [kind, items]
    code: 200
    answer:
      kind: WidgetList
      items: []
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata: {name: first}
      spec: {size: 1}
    keep: [kind]
    code: 201
    answer: {kind: Widget}
  - DELETE: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/first?propagationPolicy=Foreground
    keep: [kind, metadata.finalizers]
    code: 200
    answer:
      kind: Widget
      metadata.finalizers: [foregroundDeletion]
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/first
    until: {code: 404}
    code: 404
    reason: NotFound
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: owner}
    save: {owner: metadata.uid}
    keep: [kind]
    code: 201
    answer: {kind: ConfigMap}
  - POST: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets
    body:
      apiVersion: '{ns}.example.com/v1'
      kind: Widget
      metadata:
        name: w
        ownerReferences:
        - {apiVersion: v1, kind: ConfigMap, name: owner, uid: '{owner}'}
      spec: {size: 1}
    save: {uid: metadata.uid}
    keep: [metadata.ownerReferences]
    code: 201
    answer:
      metadata.ownerReferences:
      - {apiVersion: v1, kind: ConfigMap, name: owner, uid: '*'}
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: owned
        ownerReferences:
        - {apiVersion: '{ns}.example.com/v1', kind: Widget, name: w, uid: '{uid}'}
    keep: [metadata.ownerReferences]
    code: 201
    answer:
      metadata.ownerReferences:
      - {apiVersion: '{ns}.example.com/v1', kind: Widget, name: w, uid: '*'}
  - DELETE: /api/v1/namespaces/{ns}/configmaps/owner
    keep: [status]
    code: 200
    answer: {status: Success}
  - GET: /apis/{ns}.example.com/v1/namespaces/{ns}/widgets/w
    until: {code: 404}
    code: 404
    reason: NotFound
  - GET: /api/v1/namespaces/{ns}/configmaps/owned
    until: {code: 404}
    code: 404
    reason: NotFound
  after:
  - {DELETE: '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.{ns}.example.com'}
