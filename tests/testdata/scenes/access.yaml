- scene: a user without any binding is refused everything in a namespace
  steps:
  - {GET: '/api/v1/namespaces/{ns}/pods', as: alice, code: 403, reason: Forbidden}
  - {GET: '/api/v1/namespaces/{ns}/configmaps/kube-root-ca.crt', as: alice, code: 403, reason: Forbidden}
  - {GET: '/api/v1/namespaces/{ns}/configmaps/absent', as: alice, code: 403, reason: Forbidden}
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: settings}
      data: {a: '1'}
    as: alice
    code: 403
    reason: Forbidden
  - {DELETE: '/api/v1/namespaces/{ns}/configmaps/absent', as: alice, code: 403, reason: Forbidden}
  - {GET: '/api/v1/namespaces/{ns}', as: alice, code: 403, reason: Forbidden}
  - {GET: /api/v1/namespaces, as: alice, code: 403, reason: Forbidden}
- scene: a Role and its RoleBinding let a user read pods in that namespace only
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: ['']
        resources: [pods]
        verbs: [get, list]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/pods
    as: alice
    until: {kind: PodList}
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [web]
  - GET: /api/v1/namespaces/{ns}/pods/web
    as: alice
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: web}
  - {GET: '/api/v1/namespaces/{ns}/pods/absent', as: alice, code: 404, reason: NotFound}
  - {DELETE: '/api/v1/namespaces/{ns}/pods/web', as: alice, code: 403, reason: Forbidden}
  - {GET: '/api/v1/namespaces/{ns}/secrets', as: alice, code: 403, reason: Forbidden}
  - {GET: /api/v1/namespaces/default/pods, as: alice, code: 403, reason: Forbidden}
  - {GET: /api/v1/pods, as: alice, code: 403, reason: Forbidden}
- scene: a ClusterRoleBinding grants a ClusterRole in every namespace and for cluster-scoped resources
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterroles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      metadata: {name: '{ns}-reader'}
      rules:
      - apiGroups: ['']
        resources: [serviceaccounts, namespaces]
        verbs: [get, list]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterrolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRoleBinding
      metadata: {name: '{ns}-readers'}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: 'alice-{ns}'}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: '{ns}-reader'}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/serviceaccounts/default
    as: alice-{ns}
    until: {kind: ServiceAccount}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: default}
  - GET: /api/v1/namespaces/default/serviceaccounts/default
    as: alice-{ns}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: default}
  - GET: /api/v1/serviceaccounts?limit=1
    as: alice-{ns}
    keep: [kind]
    code: 200
    answer: {kind: ServiceAccountList}
  - GET: /api/v1/namespaces?fieldSelector=metadata.name={ns}
    as: alice-{ns}
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: ['{ns}']
  - {GET: '/api/v1/namespaces/{ns}/pods', as: 'alice-{ns}', code: 403, reason: Forbidden}
  after:
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{ns}-readers'}
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-reader'}
- scene: a binding to a group works for each of its members
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [get]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: ops}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/configmaps/kube-root-ca.crt
    as: alice/dev,ops
    until: {kind: ConfigMap}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: kube-root-ca.crt}
  - GET: /api/v1/namespaces/{ns}/configmaps/kube-root-ca.crt
    as: bob/ops
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: kube-root-ca.crt}
  - {GET: '/api/v1/namespaces/{ns}/configmaps/kube-root-ca.crt', as: alice/dev, code: 403, reason: Forbidden}
  - {GET: '/api/v1/namespaces/{ns}/configmaps/kube-root-ca.crt', as: ops, code: 403, reason: Forbidden}
- scene: the group system:serviceaccounts:NAMESPACE holds every ServiceAccount of a namespace
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [list]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: 'system:serviceaccounts:{ns}'}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/configmaps
    as: system:serviceaccount:{ns}:anything
    until: {kind: ConfigMapList}
    keep: [kind]
    code: 200
    answer: {kind: ConfigMapList}
  - {GET: '/api/v1/namespaces/{ns}/configmaps', as: 'system:serviceaccount:elsewhere:anything', code: 403, reason: Forbidden}
  - POST: /apis/authentication.k8s.io/v1/selfsubjectreviews
    body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
    as: system:serviceaccount:{ns}:anything
    keep: [status.userInfo.username, status.userInfo.groups]
    code: 201
    answer:
      status.userInfo.username: system:serviceaccount:{ns}:anything
      status.userInfo.groups: ['system:serviceaccounts', 'system:serviceaccounts:{ns}', 'system:authenticated']
- scene: delete does not include deletecollection
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: a}
      data: {a: '1'}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: b}
      data: {a: '1'}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: sweep}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [deletecollection]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: sweep}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: sweeper}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: sweep}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [delete]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - DELETE: /api/v1/namespaces/{ns}/configmaps/a
    as: alice
    until: {status: Success}
    keep: [status]
    code: 200
    answer: {status: Success}
  - {DELETE: '/api/v1/namespaces/{ns}/configmaps?fieldSelector=metadata.name=b', as: alice, code: 403, reason: Forbidden}
  - {DELETE: '/api/v1/namespaces/{ns}/configmaps/b', as: sweeper, code: 403, reason: Forbidden}
  - DELETE: /api/v1/namespaces/{ns}/configmaps?fieldSelector=metadata.name=b
    as: sweeper
    keep: [kind, items.*.metadata.name]
    code: 200
    answer:
      kind: ConfigMapList
      items.*.metadata.name: [b]
- scene: update and patch are separate verbs
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: settings}
      data: {a: '1'}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: put}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [update]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: put}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: putter}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: put}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: patch}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [patch]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: patch}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: patcher}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: patch}
    keep: []
    code: 201
    answer: {}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/settings
    body:
      data: {b: '2'}
    as: patcher
    until: {kind: ConfigMap}
    keep: [data]
    code: 200
    answer:
      data: {a: '1', b: '2'}
  - PUT: /api/v1/namespaces/{ns}/configmaps/settings
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: settings}
      data: {a: '1'}
    as: patcher
    code: 403
    reason: Forbidden
  - PUT: /api/v1/namespaces/{ns}/configmaps/settings
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: settings}
      data: {c: '3'}
    as: putter
    keep: [data]
    code: 200
    answer:
      data: {c: '3'}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/settings
    body:
      data: {b: '2'}
    as: putter
    code: 403
    reason: Forbidden
- scene: a dry run needs the same rights as the real request
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps?dryRun=All
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: settings}
      data: {a: '1'}
    as: alice
    code: 403
    reason: Forbidden
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [create]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/configmaps?dryRun=All
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: settings}
      data: {a: '1'}
    as: alice
    until: {kind: ConfigMap}
    keep: [data]
    code: 201
    answer:
      data: {a: '1'}
  - {GET: '/api/v1/namespaces/{ns}/configmaps/settings', code: 404, reason: NotFound}
- scene: a user who may scale a Deployment need not be able to change it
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
            schedulerName: nobody
            containers:
            - {name: main, image: 'registry.example/app:1'}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: [apps]
        resources: [deployments/scale]
        verbs: [get, patch]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web/scale
    body:
      spec: {replicas: 2}
    as: alice
    until: {kind: Scale}
    keep: [spec.replicas]
    code: 200
    answer: {spec.replicas: 2}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      spec: {replicas: 3}
    as: alice
    code: 403
    reason: Forbidden
  - {GET: '/apis/apps/v1/namespaces/{ns}/deployments/web', as: alice, code: 403, reason: Forbidden}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments/web
    keep: [spec.replicas]
    code: 200
    answer: {spec.replicas: 2}
- scene: the status subresource is granted apart from the object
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
            schedulerName: nobody
            containers:
            - {name: main, image: 'registry.example/app:1'}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: [apps]
        resources: [deployments]
        verbs: [get, patch]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web
    body:
      metadata:
        labels: {a: b}
    as: alice
    until: {kind: Deployment}
    keep: [metadata.labels]
    code: 200
    answer:
      metadata.labels: {a: b}
  - PATCH: /apis/apps/v1/namespaces/{ns}/deployments/web/status
    body:
      status: {observedGeneration: 1}
    as: alice
    code: 403
    reason: Forbidden
  - {GET: '/apis/apps/v1/namespaces/{ns}/deployments/web/status', as: alice, code: 403, reason: Forbidden}
- scene: a list by name is allowed where resourceNames has that name
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [list, watch]
        resourceNames: [kube-root-ca.crt]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/configmaps?fieldSelector=metadata.name=kube-root-ca.crt
    as: alice
    until: {kind: ConfigMapList}
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [kube-root-ca.crt]
  - {GET: '/api/v1/namespaces/{ns}/configmaps?fieldSelector=metadata.name=other', as: alice, code: 403, reason: Forbidden}
  - {GET: '/api/v1/namespaces/{ns}/configmaps', as: alice, code: 403, reason: Forbidden}
- scene: wildcards in rules cover groups, resources and verbs
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: all}
      rules:
      - apiGroups: ['*']
        resources: ['*']
        verbs: ['*']
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: all}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: all}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: all}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: apps}
      rules:
      - apiGroups: [apps]
        resources: ['*']
        verbs: [get]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: apps}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: apps}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: apps}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: delete, group: '', resource: pods}
    as: all
    until: {status.allowed: true}
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: anything, group: example.com, resource: widgets, subresource: part}
    as: all
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - GET: /api/v1/namespaces/{ns}/secrets
    as: all
    keep: [kind]
    code: 200
    answer: {kind: SecretList}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: apps, resource: statefulsets}
    as: apps
    until: {status.allowed: true}
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: apps, resource: deployments, subresource: scale}
    as: apps
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: list, group: apps, resource: deployments}
    as: apps
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: '', resource: pods}
    as: apps
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: default, verb: get, group: '', resource: pods}
    as: all
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
- scene: a rule for */scale covers that subresource everywhere and pods/* covers nothing
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: scale}
      rules:
      - apiGroups: [apps]
        resources: ['*/scale']
        verbs: [get]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: scale}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: scaler}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: scale}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: ['']
        resources: [pods/*]
        verbs: [get]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: apps, resource: deployments, subresource: scale}
    as: scaler
    until: {status.allowed: true}
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: apps, resource: statefulsets, subresource: scale}
    as: scaler
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: apps, resource: deployments}
    as: scaler
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: '', resource: pods, subresource: log}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: '', resource: pods}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
- scene: a binding may come before its role and counts from when the role is there
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: early}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: late}
    keep: []
    code: 201
    answer: {}
  - {GET: '/api/v1/namespaces/{ns}/configmaps', as: alice, code: 403, reason: Forbidden}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: late}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [list]
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/configmaps
    as: alice
    until: {kind: ConfigMapList}
    keep: [kind]
    code: 200
    answer: {kind: ConfigMapList}
- scene: a change of a role reaches all who are bound to it
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [list]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: list, group: '', resource: configmaps}
    as: alice
    until: {status.allowed: true}
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - PATCH: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles/part
    type: jsonpatch
    body:
    - op: replace
      path: /rules/0/resources
      value: [pods]
    keep: [rules]
    code: 200
    answer:
      rules:
      - verbs: [list]
        apiGroups: ['']
        resources: [pods]
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: list, group: '', resource: pods}
    as: alice
    until: {status.allowed: true}
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: list, group: '', resource: configmaps}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
- scene: members of system:masters may do everything without any binding
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: settings}
      data: {a: '1'}
    as: eve/system:masters
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: settings}
  - GET: /apis/rbac.authorization.k8s.io/v1/clusterroles/cluster-admin
    as: eve/system:masters
    keep: [rules]
    code: 200
    answer:
      rules:
      - verbs: ['*']
        apiGroups: ['*']
        resources: ['*']
      - verbs: ['*']
        nonResourceURLs: ['*']
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: anything, group: example.com, resource: whatever}
    as: eve/system:masters
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - DELETE: /api/v1/namespaces/{ns}/configmaps/settings
    as: eve/system:masters
    keep: [status]
    code: 200
    answer: {status: Success}
- scene: the roleRef of a binding cannot be changed but its subjects can
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: who}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
    keep: []
    code: 201
    answer: {}
  - PATCH: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings/who
    body:
      roleRef: {name: edit}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: roleRef}
  - PUT: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings/who
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: who}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: view}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: roleRef}
  - PATCH: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings/who
    body:
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: bob}
    keep: [subjects, roleRef]
    code: 200
    answer:
      subjects:
      - {kind: User, apiGroup: rbac.authorization.k8s.io, name: bob}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
- scene: bindings with faulty subjects or roles are refused
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: x}
      subjects:
      - {kind: Robot, name: r2}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: 'subjects[0].kind'}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: x}
      subjects:
      - {kind: User, apiGroup: rbac.authorization.k8s.io}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'subjects[0].name'}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: x}
      subjects:
      - {kind: ServiceAccount, name: default, namespace: '{ns}', apiGroup: rbac.authorization.k8s.io}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: 'subjects[0].apiGroup'}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: x}
      subjects: []
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Group, name: part}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: roleRef.kind}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: x}
      subjects: []
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ''}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: roleRef.name}
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterrolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRoleBinding
      metadata: {name: '{ns}-x'}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: 'alice-{ns}'}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: roleRef.kind}
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterrolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRoleBinding
      metadata: {name: '{ns}-x'}
      subjects:
      - {kind: ServiceAccount, name: default}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'subjects[0].namespace'}
  after:
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{ns}-x'}
- scene: a ServiceAccount without namespace in a RoleBinding is the one of the same namespace
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [list]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: own}
      subjects:
      - {kind: ServiceAccount, name: default}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: [subjects]
    code: 201
    answer:
      subjects:
      - {kind: ServiceAccount, name: default}
  - GET: /api/v1/namespaces/{ns}/configmaps
    as: system:serviceaccount:{ns}:default
    until: {kind: ConfigMapList}
    keep: [kind]
    code: 200
    answer: {kind: ConfigMapList}
  - {GET: '/api/v1/namespaces/{ns}/configmaps', as: 'system:serviceaccount:default:default', code: 403, reason: Forbidden}
- scene: an aggregated ClusterRole gathers the rules of the roles with its labels
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterroles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      metadata: {name: '{ns}-sum'}
      rules: []
      aggregationRule:
        clusterRoleSelectors:
        - matchLabels: {into: '{ns}'}
    keep: [rules, aggregationRule]
    code: 201
    answer:
      rules: null
      aggregationRule:
        clusterRoleSelectors:
        - matchLabels: {into: '{ns}'}
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterroles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      metadata:
        name: '{ns}-one'
        labels: {into: '{ns}'}
      rules:
      - apiGroups: ['']
        resources: [pods]
        verbs: [get]
    keep: []
    code: 201
    answer: {}
  - GET: /apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-sum
    until:
      rules.0.resources: [pods]
    keep: [rules]
    code: 200
    answer:
      rules:
      - verbs: [get]
        apiGroups: ['']
        resources: [pods]
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterroles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      metadata:
        name: '{ns}-two'
        labels: {into: '{ns}'}
      rules:
      - apiGroups: ['']
        resources: [nodes]
        verbs: [list]
    keep: []
    code: 201
    answer: {}
  - GET: /apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-sum
    until:
      rules.1.resources: [nodes]
    keep: [rules]
    code: 200
    answer:
      rules:
      - verbs: [get]
        apiGroups: ['']
        resources: [pods]
      - verbs: [list]
        apiGroups: ['']
        resources: [nodes]
  - DELETE: /apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-one
    keep: [status]
    code: 200
    answer: {status: Success}
  - GET: /apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-sum
    until:
      rules.0.resources: [nodes]
    keep: [rules]
    code: 200
    answer:
      rules:
      - verbs: [list]
        apiGroups: ['']
        resources: [nodes]
  after:
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-sum'}
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-one'}
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-two'}
- scene: a user cannot create a role with rights that they do not hold
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: [rbac.authorization.k8s.io]
        resources: [roles]
        verbs: [create, update, get]
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [get, list]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: carol}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: fine}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [get]
    as: carol
    until: {kind: Role}
    keep: [rules]
    code: 201
    answer:
      rules:
      - verbs: [get]
        apiGroups: ['']
        resources: [configmaps]
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: more}
      rules:
      - apiGroups: ['']
        resources: [secrets]
        verbs: [get]
    as: carol
    code: 403
    reason: Forbidden
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: more}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: ['*']
    as: carol
    code: 403
    reason: Forbidden
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: more}
      rules:
      - apiGroups: ['']
        resources: ['*']
        verbs: [get]
    as: carol
    code: 403
    reason: Forbidden
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: named}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [get]
        resourceNames: [one]
    as: carol
    keep: [rules]
    code: 201
    answer:
      rules:
      - verbs: [get]
        apiGroups: ['']
        resources: [configmaps]
        resourceNames: [one]
  - PUT: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles/fine
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: fine}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [get, delete]
    as: carol
    code: 403
    reason: Forbidden
  - PUT: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles/fine
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: fine}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [get, list]
    as: carol
    keep: [rules]
    code: 200
    answer:
      rules:
      - verbs: [get, list]
        apiGroups: ['']
        resources: [configmaps]
- scene: the verb escalate lets a user write roles beyond their own rights
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: [rbac.authorization.k8s.io]
        resources: [roles]
        verbs: [create, escalate]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: carol}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: more}
      rules:
      - apiGroups: ['']
        resources: [secrets]
        verbs: ['*']
    as: carol
    until: {kind: Role}
    keep: [rules]
    code: 201
    answer:
      rules:
      - verbs: ['*']
        apiGroups: ['']
        resources: [secrets]
- scene: a user can bind only roles whose rights they hold
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: weak}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [get]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: strong}
      rules:
      - apiGroups: ['']
        resources: [secrets]
        verbs: [get]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: [rbac.authorization.k8s.io]
        resources: [rolebindings]
        verbs: [create, patch]
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [get]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: carol}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: ok}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: bob}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: weak}
    as: carol
    until: {kind: RoleBinding}
    keep: [roleRef.name]
    code: 201
    answer: {roleRef.name: weak}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: 'no'}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: carol}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: strong}
    as: carol
    code: 403
    reason: Forbidden
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: 'no'}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: carol}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
    as: carol
    code: 403
    reason: Forbidden
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: 'no'}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: carol}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: absent}
    as: carol
    code: 404
    reason: NotFound
- scene: only a cluster administrator may write aggregation rules
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterroles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      metadata: {name: '{ns}-w'}
      rules:
      - apiGroups: [rbac.authorization.k8s.io]
        resources: [clusterroles]
        verbs: [create]
      - apiGroups: ['']
        resources: [pods]
        verbs: [get]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterrolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRoleBinding
      metadata: {name: '{ns}-w'}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: 'carol-{ns}'}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: '{ns}-w'}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterroles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      metadata: {name: '{ns}-a'}
      rules:
      - apiGroups: ['']
        resources: [pods]
        verbs: [get]
    as: carol-{ns}
    until: {kind: ClusterRole}
    keep: [rules]
    code: 201
    answer:
      rules:
      - verbs: [get]
        apiGroups: ['']
        resources: [pods]
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterroles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      metadata: {name: '{ns}-b'}
      rules: []
      aggregationRule:
        clusterRoleSelectors:
        - matchLabels: {into: '{ns}'}
    as: carol-{ns}
    code: 403
    reason: Forbidden
  after:
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{ns}-w'}
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-w'}
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-a'}
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-b'}
- scene: view reads most objects but no Secrets and no roles
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: who}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: view}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/configmaps
    as: alice
    until: {kind: ConfigMapList}
    keep: [kind]
    code: 200
    answer: {kind: ConfigMapList}
  - GET: /apis/apps/v1/namespaces/{ns}/deployments
    as: alice
    keep: [kind]
    code: 200
    answer: {kind: DeploymentList}
  - GET: /api/v1/namespaces/{ns}
    as: alice
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: '{ns}'}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: '', resource: pods, subresource: log}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: list, group: '', resource: events}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: list, group: '', resource: resourcequotas}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - {GET: '/api/v1/namespaces/{ns}/secrets', as: alice, code: 403, reason: Forbidden}
  - {GET: '/apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles', as: alice, code: 403, reason: Forbidden}
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: settings}
      data: {a: '1'}
    as: alice
    code: 403
    reason: Forbidden
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: create, group: '', resource: pods, subresource: exec}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
- scene: admin also manages roles in its namespace, up to its own rights
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: who}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: admin}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: bob}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: bob}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
    as: alice
    until: {kind: RoleBinding}
    keep: [roleRef.name]
    code: 201
    answer: {roleRef.name: edit}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: r}
      rules:
      - apiGroups: ['']
        resources: [secrets]
        verbs: ['*']
    as: alice
    code: 403
    reason: Forbidden
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: r}
      rules:
      - apiGroups: ['']
        resources: [secrets]
        verbs: [get, list, watch, create, update, patch, delete, deletecollection]
    as: alice
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: r}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: root}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
    as: alice
    code: 403
    reason: Forbidden
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: create, group: authorization.k8s.io, resource: localsubjectaccessreviews}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: list, group: '', resource: resourcequotas}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: create, group: '', resource: resourcequotas}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: create, group: '', resource: limitranges}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: patch, group: '', resource: namespaces, name: '{ns}'}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
  - {GET: /api/v1/nodes, as: alice, code: 403, reason: Forbidden}
- scene: every signed-in user may discover the API and ask about their own rights
  steps:
  - GET: /api
    as: alice
    keep: [versions]
    code: 200
    answer:
      versions: [v1]
  - GET: /apis/apps
    as: alice
    keep: [name, preferredVersion.groupVersion]
    code: 200
    answer: {name: apps, preferredVersion.groupVersion: apps/v1}
  - GET: /api/v1
    as: alice
    keep: [groupVersion]
    code: 200
    answer: {groupVersion: v1}
  - GET: /version
    as: alice
    keep: [major]
    code: 200
    answer: {major: '1'}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: '', resource: pods}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
  - POST: /apis/authorization.k8s.io/v1/subjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SubjectAccessReview
      spec:
        user: bob
        resourceAttributes: {verb: get, resource: pods}
    as: alice
    code: 403
    reason: Forbidden
  - {GET: /metrics, as: alice, code: 403, reason: Forbidden}
- scene: a request without an identity sees the version and the health of the server, no more
  steps:
  - GET: /version
    as: system:anonymous
    keep: [major]
    code: 200
    answer: {major: '1'}
  - GET: /livez
    as: system:anonymous
    keep: [text]
    code: 200
    answer: {text: ok}
  - GET: /healthz
    as: system:anonymous
    keep: [text]
    code: 200
    answer: {text: ok}
  - {GET: /api, as: 'system:anonymous', code: 403, reason: Forbidden}
  - {GET: /apis, as: 'system:anonymous', code: 403, reason: Forbidden}
  - {GET: '/api/v1/namespaces/{ns}/pods', as: 'system:anonymous', code: 403, reason: Forbidden}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: '', resource: pods}
    as: system:anonymous
    code: 403
    reason: Forbidden
- scene: SelfSubjectAccessReview tells a user what they may do
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: ['']
        resources: [pods/log]
        verbs: [get]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: alice}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: '', resource: pods, subresource: log}
    as: alice
    until: {status.allowed: true}
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, group: '', resource: pods}
    as: alice
    code: 201
    answer:
      kind: SelfSubjectAccessReview
      apiVersion: authorization.k8s.io/v1
      metadata: {}
      spec:
        resourceAttributes: {namespace: '{ns}', verb: get, resource: pods}
      status: {allowed: false}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: default, verb: get, group: '', resource: pods, subresource: log}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
  - POST: /apis/authorization.k8s.io/v1/selfsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SelfSubjectAccessReview
      spec:
        resourceAttributes: {namespace: '', verb: get, group: '', resource: pods, subresource: log}
    as: alice
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
- scene: SubjectAccessReview answers for any user and groups
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [get]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: ops}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/authorization.k8s.io/v1/subjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SubjectAccessReview
      spec:
        resourceAttributes: {verb: get, group: '', resource: configmaps, namespace: '{ns}'}
        user: bob
        groups: [ops]
    until: {status.allowed: true}
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/subjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SubjectAccessReview
      spec:
        resourceAttributes: {verb: get, group: '', resource: configmaps, namespace: '{ns}'}
        groups: [ops]
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/subjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SubjectAccessReview
      spec:
        resourceAttributes: {verb: get, group: '', resource: configmaps, namespace: '{ns}'}
        user: bob
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
  - POST: /apis/authorization.k8s.io/v1/subjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SubjectAccessReview
      spec:
        resourceAttributes: {verb: get, group: '', resource: configmaps}
        user: bob
        groups: [ops]
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: false}
  - POST: /apis/authorization.k8s.io/v1/subjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SubjectAccessReview
      spec:
        resourceAttributes: {verb: delete, group: '', resource: nodes, name: any}
        user: root
        groups: ['system:masters']
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
- scene: LocalSubjectAccessReview answers for its own namespace only
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/roles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: Role
      metadata: {name: part}
      rules:
      - apiGroups: ['']
        resources: [configmaps]
        verbs: [get]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/namespaces/{ns}/rolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: part}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: bob}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: part}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/authorization.k8s.io/v1/namespaces/{ns}/localsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: LocalSubjectAccessReview
      metadata: {namespace: '{ns}'}
      spec:
        user: bob
        resourceAttributes: {namespace: '{ns}', verb: get, resource: configmaps}
    until: {status.allowed: true}
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/authorization.k8s.io/v1/namespaces/{ns}/localsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: LocalSubjectAccessReview
      metadata: {namespace: '{ns}'}
      spec:
        user: bob
        resourceAttributes: {namespace: default, verb: get, resource: configmaps}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.resourceAttributes.namespace}
  - POST: /apis/authorization.k8s.io/v1/namespaces/{ns}/localsubjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: LocalSubjectAccessReview
      metadata: {namespace: '{ns}'}
      spec:
        user: bob
        nonResourceAttributes: {verb: get, path: /}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.nonResourceAttributes}
- scene: SelfSubjectReview tells who is asking
  steps:
  - POST: /apis/authentication.k8s.io/v1/selfsubjectreviews
    body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
    as: alice/ops,dev
    code: 201
    answer:
      kind: SelfSubjectReview
      apiVersion: authentication.k8s.io/v1
      metadata: {creationTimestamp: '*'}
      status:
        userInfo:
          username: alice
          groups: [ops, dev, 'system:authenticated']
  - POST: /apis/authentication.k8s.io/v1/selfsubjectreviews
    body: {apiVersion: authentication.k8s.io/v1, kind: SelfSubjectReview}
    as: system:anonymous
    keep: [status.userInfo]
    code: 403
    reason: Forbidden
- scene: a node sees the pods bound to it and no others
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: mine}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        nodeName: n-{ns}
    keep: []
    code: 201
    answer: {}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: other}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        nodeName: m-{ns}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/pods/mine
    as: system:node:n-{ns}/system:nodes
    until: {kind: Pod}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: mine}
  - GET: /api/v1/pods?fieldSelector=spec.nodeName=n-{ns}
    as: system:node:n-{ns}/system:nodes
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: [mine]
  - {GET: '/api/v1/namespaces/{ns}/pods/other', as: 'system:node:n-{ns}/system:nodes', code: 403, reason: Forbidden}
  - {GET: '/api/v1/namespaces/{ns}/pods', as: 'system:node:n-{ns}/system:nodes', code: 403, reason: Forbidden}
  - {GET: '/api/v1/pods?fieldSelector=spec.nodeName=m-{ns}', as: 'system:node:n-{ns}/system:nodes', code: 403, reason: Forbidden}
- scene: a node keeps its own Lease in kube-node-lease and touches no other
  steps:
  - POST: /apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases
    body:
      apiVersion: coordination.k8s.io/v1
      kind: Lease
      metadata: {name: 'n-{ns}'}
      spec: {holderIdentity: 'n-{ns}', leaseDurationSeconds: 40}
    as: system:node:n-{ns}/system:nodes
    keep: [metadata.namespace, spec]
    code: 201
    answer:
      metadata.namespace: kube-node-lease
      spec: {holderIdentity: 'n-{ns}', leaseDurationSeconds: 40}
  - PATCH: /apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/n-{ns}
    body:
      spec: {leaseDurationSeconds: 50}
    as: system:node:n-{ns}/system:nodes
    keep: [spec]
    code: 200
    answer:
      spec: {holderIdentity: 'n-{ns}', leaseDurationSeconds: 50}
  - {GET: '/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/m-{ns}', as: 'system:node:n-{ns}/system:nodes', code: 403, reason: Forbidden}
  - {GET: /apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases, as: 'system:node:n-{ns}/system:nodes', code: 403, reason: Forbidden}
  - POST: /apis/coordination.k8s.io/v1/namespaces/{ns}/leases
    body:
      apiVersion: coordination.k8s.io/v1
      kind: Lease
      metadata: {name: 'n-{ns}'}
      spec: {holderIdentity: 'n-{ns}', leaseDurationSeconds: 40}
    as: system:node:n-{ns}/system:nodes
    code: 403
    reason: Forbidden
  after:
  - {DELETE: '/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/n-{ns}'}
- scene: a user named like a node but outside system:nodes has no rights of a node
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: mine}
      spec:
        schedulerName: nobody
        containers:
        - {name: main, image: 'registry.example/app:1'}
        nodeName: n-{ns}
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/pods/mine
    as: system:node:n-{ns}/system:nodes
    until: {kind: Pod}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: mine}
  - {GET: '/api/v1/namespaces/{ns}/pods/mine', as: 'system:node:n-{ns}', code: 403, reason: Forbidden}
  - {GET: '/api/v1/services?limit=1', as: 'n-{ns}/system:nodes', code: 403, reason: Forbidden}
- scene: a Secret of type service-account-token is filled with a lasting token
  steps:
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata:
        name: long-lived
        annotations: {kubernetes.io/service-account.name: default}
      type: kubernetes.io/service-account-token
    keep: []
    code: 201
    answer: {}
  - GET: /api/v1/namespaces/{ns}/secrets/long-lived
    until: {data.token: '*'}
    keep: [type, metadata.annotations.kubernetes\.io/service-account\.name]
    code: 200
    answer: {type: kubernetes.io/service-account-token, metadata.annotations.kubernetes\.io/service-account\.name: default}
  - GET: /api/v1/namespaces/{ns}/secrets/long-lived
    until: {data.ca\.crt: '*', metadata.annotations.kubernetes\.io/service-account\.uid: '*'}
    keep: [kind]
    code: 200
    answer: {kind: Secret}
  - POST: /api/v1/namespaces/{ns}/secrets
    body:
      apiVersion: v1
      kind: Secret
      metadata: {name: x}
      type: kubernetes.io/service-account-token
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'metadata.annotations[kubernetes.io/service-account.name]'}
- scene: an approved CertificateSigningRequest gets a certificate
  steps:
  - POST: /apis/certificates.k8s.io/v1/certificatesigningrequests
    body:
      apiVersion: certificates.k8s.io/v1
      kind: CertificateSigningRequest
      metadata: {name: '{ns}-csr'}
      spec:
        request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIZk1JR0ZBZ0VBTUNNeEREQUtCZ05WQkFvTUEyUmxkakVUTUJFR0ExVUVBd3dLYzJObGJtVXRkWE5sY2pCWgpNQk1HQnlxR1NNNDlBZ0VHQ0NxR1NNNDlBd0VIQTBJQUJCK3I2eHdyS1RGamxCNnA3WjZKL1dreXA1bUw3ejJ5CkIvbXZtbG9yWnp3S3ltTStnRmc4QjVPRzcrS0Rpb3FCVXpDdkRKSHp5MWRnMlFhSFZYVFZ4L0NnQURBS0JnZ3EKaGtqT1BRUURBZ05KQURCR0FpRUF5S0hZWDY2aTlwUmpncDdKdERuZk5FL3lxLzFTbVRqWXdDV2lVRWMwQVd3QwpJUUQ5VThjdXdYaXN4UWhYSkFOcWNDRm9VdTZPNitMMjZ3SHpHcncvSjFuYTJnPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
        signerName: kubernetes.io/kube-apiserver-client
        usages: [client auth]
    keep: [metadata.name, spec.signerName, spec.usages, spec.username, spec.groups, status]
    code: 201
    answer:
      metadata.name: '{ns}-csr'
      spec.signerName: kubernetes.io/kube-apiserver-client
      spec.usages: [client auth]
      spec.username: pontoon-admin
      spec.groups: ['system:masters', 'system:authenticated']
      status: {}
  - PATCH: /apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr/approval
    body:
      status:
        conditions:
        - {type: Approved, status: 'True', reason: ByHand, message: decided in a scene}
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [Approved]
      status.conditions.*.status: ['True']
      status.conditions.*.reason: [ByHand]
  - GET: /apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr
    until: {status.certificate: '*'}
    keep: [status.conditions.*.type]
    code: 200
    answer:
      status.conditions.*.type: [Approved]
  after:
  - {DELETE: '/apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr'}
- scene: a denied CertificateSigningRequest gets no certificate and cannot be approved later
  steps:
  - POST: /apis/certificates.k8s.io/v1/certificatesigningrequests
    body:
      apiVersion: certificates.k8s.io/v1
      kind: CertificateSigningRequest
      metadata: {name: '{ns}-csr'}
      spec:
        request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIZk1JR0ZBZ0VBTUNNeEREQUtCZ05WQkFvTUEyUmxkakVUTUJFR0ExVUVBd3dLYzJObGJtVXRkWE5sY2pCWgpNQk1HQnlxR1NNNDlBZ0VHQ0NxR1NNNDlBd0VIQTBJQUJCK3I2eHdyS1RGamxCNnA3WjZKL1dreXA1bUw3ejJ5CkIvbXZtbG9yWnp3S3ltTStnRmc4QjVPRzcrS0Rpb3FCVXpDdkRKSHp5MWRnMlFhSFZYVFZ4L0NnQURBS0JnZ3EKaGtqT1BRUURBZ05KQURCR0FpRUF5S0hZWDY2aTlwUmpncDdKdERuZk5FL3lxLzFTbVRqWXdDV2lVRWMwQVd3QwpJUUQ5VThjdXdYaXN4UWhYSkFOcWNDRm9VdTZPNitMMjZ3SHpHcncvSjFuYTJnPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
        signerName: kubernetes.io/kube-apiserver-client
        usages: [client auth]
    keep: []
    code: 201
    answer: {}
  - PATCH: /apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr/approval
    body:
      status:
        conditions:
        - {type: Denied, status: 'True', reason: ByHand, message: decided in a scene}
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [Denied]
      status.conditions.*.status: ['True']
      status.conditions.*.reason: [ByHand]
  - PATCH: /apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr/approval
    type: jsonpatch
    body:
    - op: add
      path: /status/conditions/-
      value: {type: Approved, status: 'True'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: status.conditions}
  - PATCH: /apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr/approval
    body:
      status:
        conditions: []
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: status.conditions}
  - GET: /apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr
    hold: 1
    keep: [status.certificate, status.conditions.*.type]
    code: 200
    answer:
      status.certificate: null
      status.conditions.*.type: [Denied]
  after:
  - {DELETE: '/apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr'}
- scene: approving a CertificateSigningRequest needs rights for the approval and for its signer
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterroles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      metadata: {name: '{ns}-a'}
      rules:
      - apiGroups: [certificates.k8s.io]
        resources: [certificatesigningrequests, certificatesigningrequests/approval]
        verbs: [get, patch]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterroles
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRole
      metadata: {name: '{ns}-b'}
      rules:
      - apiGroups: [certificates.k8s.io]
        resources: [signers]
        verbs: [approve]
        resourceNames: [kubernetes.io/kube-apiserver-client]
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterrolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRoleBinding
      metadata: {name: '{ns}-a'}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: 'alice-{ns}'}
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: 'bob-{ns}'}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: '{ns}-a'}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterrolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRoleBinding
      metadata: {name: '{ns}-b'}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: 'bob-{ns}'}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: '{ns}-b'}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/certificates.k8s.io/v1/certificatesigningrequests
    body:
      apiVersion: certificates.k8s.io/v1
      kind: CertificateSigningRequest
      metadata: {name: '{ns}-csr'}
      spec:
        request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIZk1JR0ZBZ0VBTUNNeEREQUtCZ05WQkFvTUEyUmxkakVUTUJFR0ExVUVBd3dLYzJObGJtVXRkWE5sY2pCWgpNQk1HQnlxR1NNNDlBZ0VHQ0NxR1NNNDlBd0VIQTBJQUJCK3I2eHdyS1RGamxCNnA3WjZKL1dreXA1bUw3ejJ5CkIvbXZtbG9yWnp3S3ltTStnRmc4QjVPRzcrS0Rpb3FCVXpDdkRKSHp5MWRnMlFhSFZYVFZ4L0NnQURBS0JnZ3EKaGtqT1BRUURBZ05KQURCR0FpRUF5S0hZWDY2aTlwUmpncDdKdERuZk5FL3lxLzFTbVRqWXdDV2lVRWMwQVd3QwpJUUQ5VThjdXdYaXN4UWhYSkFOcWNDRm9VdTZPNitMMjZ3SHpHcncvSjFuYTJnPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
        signerName: kubernetes.io/kube-apiserver-client
        usages: [client auth]
    keep: []
    code: 201
    answer: {}
  - GET: /apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr
    as: alice-{ns}
    until: {kind: CertificateSigningRequest}
    keep: [kind]
    code: 200
    answer: {kind: CertificateSigningRequest}
  - PATCH: /apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr/approval
    body:
      status:
        conditions:
        - {type: Approved, status: 'True', reason: ByHand, message: decided in a scene}
    as: alice-{ns}
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 403
    reason: Forbidden
  - POST: /apis/authorization.k8s.io/v1/subjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SubjectAccessReview
      spec:
        resourceAttributes: {verb: approve, group: certificates.k8s.io, resource: signers, name: kubernetes.io/kube-apiserver-client}
        user: bob-{ns}
    until: {status.allowed: true}
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - PATCH: /apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr/approval
    body:
      status:
        conditions:
        - {type: Approved, status: 'True', reason: ByHand, message: decided in a scene}
    as: bob-{ns}
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [Approved]
      status.conditions.*.status: ['True']
      status.conditions.*.reason: [ByHand]
  after:
  - {DELETE: '/apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr'}
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{ns}-a'}
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{ns}-b'}
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-a'}
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterroles/{ns}-b'}
- scene: faulty CertificateSigningRequests are refused
  steps:
  - POST: /apis/certificates.k8s.io/v1/certificatesigningrequests
    body:
      apiVersion: certificates.k8s.io/v1
      kind: CertificateSigningRequest
      metadata: {name: '{ns}-csr'}
      spec:
        request: bm8gcmVxdWVzdA==
        signerName: kubernetes.io/kube-apiserver-client
        usages: [client auth]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.request}
  - POST: /apis/certificates.k8s.io/v1/certificatesigningrequests
    body:
      apiVersion: certificates.k8s.io/v1
      kind: CertificateSigningRequest
      metadata: {name: '{ns}-csr'}
      spec:
        request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIZk1JR0ZBZ0VBTUNNeEREQUtCZ05WQkFvTUEyUmxkakVUTUJFR0ExVUVBd3dLYzJObGJtVXRkWE5sY2pCWgpNQk1HQnlxR1NNNDlBZ0VHQ0NxR1NNNDlBd0VIQTBJQUJCK3I2eHdyS1RGamxCNnA3WjZKL1dreXA1bUw3ejJ5CkIvbXZtbG9yWnp3S3ltTStnRmc4QjVPRzcrS0Rpb3FCVXpDdkRKSHp5MWRnMlFhSFZYVFZ4L0NnQURBS0JnZ3EKaGtqT1BRUURBZ05KQURCR0FpRUF5S0hZWDY2aTlwUmpncDdKdERuZk5FL3lxLzFTbVRqWXdDV2lVRWMwQVd3QwpJUUQ5VThjdXdYaXN4UWhYSkFOcWNDRm9VdTZPNitMMjZ3SHpHcncvSjFuYTJnPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
        signerName: nonsense
        usages: [client auth]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.signerName}
  - POST: /apis/certificates.k8s.io/v1/certificatesigningrequests
    body:
      apiVersion: certificates.k8s.io/v1
      kind: CertificateSigningRequest
      metadata: {name: '{ns}-csr'}
      spec:
        request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIZk1JR0ZBZ0VBTUNNeEREQUtCZ05WQkFvTUEyUmxkakVUTUJFR0ExVUVBd3dLYzJObGJtVXRkWE5sY2pCWgpNQk1HQnlxR1NNNDlBZ0VHQ0NxR1NNNDlBd0VIQTBJQUJCK3I2eHdyS1RGamxCNnA3WjZKL1dreXA1bUw3ejJ5CkIvbXZtbG9yWnp3S3ltTStnRmc4QjVPRzcrS0Rpb3FCVXpDdkRKSHp5MWRnMlFhSFZYVFZ4L0NnQURBS0JnZ3EKaGtqT1BRUURBZ05KQURCR0FpRUF5S0hZWDY2aTlwUmpncDdKdERuZk5FL3lxLzFTbVRqWXdDV2lVRWMwQVd3QwpJUUQ5VThjdXdYaXN4UWhYSkFOcWNDRm9VdTZPNitMMjZ3SHpHcncvSjFuYTJnPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
        signerName: kubernetes.io/kube-apiserver-client
        usages: []
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec.usages}
  - POST: /apis/certificates.k8s.io/v1/certificatesigningrequests
    body:
      apiVersion: certificates.k8s.io/v1
      kind: CertificateSigningRequest
      metadata: {name: '{ns}-csr'}
      spec:
        request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIZk1JR0ZBZ0VBTUNNeEREQUtCZ05WQkFvTUEyUmxkakVUTUJFR0ExVUVBd3dLYzJObGJtVXRkWE5sY2pCWgpNQk1HQnlxR1NNNDlBZ0VHQ0NxR1NNNDlBd0VIQTBJQUJCK3I2eHdyS1RGamxCNnA3WjZKL1dreXA1bUw3ejJ5CkIvbXZtbG9yWnp3S3ltTStnRmc4QjVPRzcrS0Rpb3FCVXpDdkRKSHp5MWRnMlFhSFZYVFZ4L0NnQURBS0JnZ3EKaGtqT1BRUURBZ05KQURCR0FpRUF5S0hZWDY2aTlwUmpncDdKdERuZk5FL3lxLzFTbVRqWXdDV2lVRWMwQVd3QwpJUUQ5VThjdXdYaXN4UWhYSkFOcWNDRm9VdTZPNitMMjZ3SHpHcncvSjFuYTJnPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
        signerName: kubernetes.io/kube-apiserver-client
        usages: [world domination]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: 'spec.usages[0]'}
  - POST: /apis/certificates.k8s.io/v1/certificatesigningrequests
    body:
      apiVersion: certificates.k8s.io/v1
      kind: CertificateSigningRequest
      metadata: {name: '{ns}-csr'}
      spec:
        request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIZk1JR0ZBZ0VBTUNNeEREQUtCZ05WQkFvTUEyUmxkakVUTUJFR0ExVUVBd3dLYzJObGJtVXRkWE5sY2pCWgpNQk1HQnlxR1NNNDlBZ0VHQ0NxR1NNNDlBd0VIQTBJQUJCK3I2eHdyS1RGamxCNnA3WjZKL1dreXA1bUw3ejJ5CkIvbXZtbG9yWnp3S3ltTStnRmc4QjVPRzcrS0Rpb3FCVXpDdkRKSHp5MWRnMlFhSFZYVFZ4L0NnQURBS0JnZ3EKaGtqT1BRUURBZ05KQURCR0FpRUF5S0hZWDY2aTlwUmpncDdKdERuZk5FL3lxLzFTbVRqWXdDV2lVRWMwQVd3QwpJUUQ5VThjdXdYaXN4UWhYSkFOcWNDRm9VdTZPNitMMjZ3SHpHcncvSjFuYTJnPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
        signerName: kubernetes.io/kube-apiserver-client
        usages: [client auth]
        expirationSeconds: 599
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.expirationSeconds}
  - POST: /apis/certificates.k8s.io/v1/certificatesigningrequests
    body:
      apiVersion: certificates.k8s.io/v1
      kind: CertificateSigningRequest
      metadata: {name: '{ns}-csr'}
      spec:
        request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIZk1JR0ZBZ0VBTUNNeEREQUtCZ05WQkFvTUEyUmxkakVUTUJFR0ExVUVBd3dLYzJObGJtVXRkWE5sY2pCWgpNQk1HQnlxR1NNNDlBZ0VHQ0NxR1NNNDlBd0VIQTBJQUJCK3I2eHdyS1RGamxCNnA3WjZKL1dreXA1bUw3ejJ5CkIvbXZtbG9yWnp3S3ltTStnRmc4QjVPRzcrS0Rpb3FCVXpDdkRKSHp5MWRnMlFhSFZYVFZ4L0NnQURBS0JnZ3EKaGtqT1BRUURBZ05KQURCR0FpRUF5S0hZWDY2aTlwUmpncDdKdERuZk5FL3lxLzFTbVRqWXdDV2lVRWMwQVd3QwpJUUQ5VThjdXdYaXN4UWhYSkFOcWNDRm9VdTZPNitMMjZ3SHpHcncvSjFuYTJnPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
        signerName: kubernetes.io/legacy-unknown
        usages: [client auth]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.signerName}
  after:
  - {DELETE: '/apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr'}
- scene: the client signer refuses usages that it does not sign
  steps:
  - POST: /apis/certificates.k8s.io/v1/certificatesigningrequests
    body:
      apiVersion: certificates.k8s.io/v1
      kind: CertificateSigningRequest
      metadata: {name: '{ns}-csr'}
      spec:
        request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIZk1JR0ZBZ0VBTUNNeEREQUtCZ05WQkFvTUEyUmxkakVUTUJFR0ExVUVBd3dLYzJObGJtVXRkWE5sY2pCWgpNQk1HQnlxR1NNNDlBZ0VHQ0NxR1NNNDlBd0VIQTBJQUJCK3I2eHdyS1RGamxCNnA3WjZKL1dreXA1bUw3ejJ5CkIvbXZtbG9yWnp3S3ltTStnRmc4QjVPRzcrS0Rpb3FCVXpDdkRKSHp5MWRnMlFhSFZYVFZ4L0NnQURBS0JnZ3EKaGtqT1BRUURBZ05KQURCR0FpRUF5S0hZWDY2aTlwUmpncDdKdERuZk5FL3lxLzFTbVRqWXdDV2lVRWMwQVd3QwpJUUQ5VThjdXdYaXN4UWhYSkFOcWNDRm9VdTZPNitMMjZ3SHpHcncvSjFuYTJnPT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
        signerName: kubernetes.io/kube-apiserver-client
        usages: [server auth]
    keep: []
    code: 201
    answer: {}
  - PATCH: /apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr/approval
    body:
      status:
        conditions:
        - {type: Approved, status: 'True', reason: ByHand, message: decided in a scene}
    keep: [status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [Approved]
      status.conditions.*.status: ['True']
      status.conditions.*.reason: [ByHand]
  - GET: /apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr
    until: {status.conditions.1.type: Failed}
    keep: [status.certificate, status.conditions.*.type, status.conditions.*.reason]
    code: 200
    answer:
      status.certificate: null
      status.conditions.*.type: [Approved, Failed]
      status.conditions.*.reason: [ByHand, SignerValidationFailure]
  after:
  - {DELETE: '/apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr'}
- scene: the request of a node for its own client certificate is approved by itself
  steps:
  - POST: /apis/rbac.authorization.k8s.io/v1/clusterrolebindings
    body:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: ClusterRoleBinding
      metadata: {name: '{ns}-nodes'}
      subjects:
      - {apiGroup: rbac.authorization.k8s.io, kind: User, name: 'system:node:scene-node'}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: 'system:certificates.k8s.io:certificatesigningrequests:selfnodeclient'}
    keep: []
    code: 201
    answer: {}
  - POST: /apis/authorization.k8s.io/v1/subjectaccessreviews
    body:
      apiVersion: authorization.k8s.io/v1
      kind: SubjectAccessReview
      spec:
        resourceAttributes: {verb: create, group: certificates.k8s.io, resource: certificatesigningrequests, subresource: selfnodeclient}
        user: system:node:scene-node
    until: {status.allowed: true}
    keep: [status.allowed]
    code: 201
    answer: {status.allowed: true}
  - POST: /apis/certificates.k8s.io/v1/certificatesigningrequests
    body:
      apiVersion: certificates.k8s.io/v1
      kind: CertificateSigningRequest
      metadata: {name: '{ns}-csr'}
      spec:
        request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlIeU1JR2FBZ0VBTURneEZUQVRCZ05WQkFvTURITjVjM1JsYlRwdWIyUmxjekVmTUIwR0ExVUVBd3dXYzNsegpkR1Z0T201dlpHVTZjMk5sYm1VdGJtOWtaVEJaTUJNR0J5cUdTTTQ5QWdFR0NDcUdTTTQ5QXdFSEEwSUFCQzY4CkVvTWdCZDRlNnlxb3hCdXBPSnBxWGdrZ1hISXBYRjFmZDZRRzV3UTEwS2RoR0ZXTGNEblpmalMyc1Z0UDhueEwKU3h0cmhXTlZ5OWk2Y1pMWFhVbWdBREFLQmdncWhrak9QUVFEQWdOSEFEQkVBaUJIOElLdG1qSlBTckwxcmU4KwpXS0hYU3lLbmtyN09BTEVRRk5YNUhRM2Fud0lnWlhMSVYxRGFncG5GSk5uTWx4c3hhMEgwL0VYNkp1Mjl0OXphCkZPdFZ0UVE9Ci0tLS0tRU5EIENFUlRJRklDQVRFIFJFUVVFU1QtLS0tLQo=
        signerName: kubernetes.io/kube-apiserver-client-kubelet
        usages: [digital signature, client auth]
    as: system:node:scene-node/system:nodes
    keep: [spec.username]
    code: 201
    answer: {spec.username: 'system:node:scene-node'}
  - GET: /apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr
    until: {status.certificate: '*'}
    keep: [status.conditions.*.type, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [Approved]
      status.conditions.*.reason: [AutoApproved]
  after:
  - {DELETE: '/apis/certificates.k8s.io/v1/certificatesigningrequests/{ns}-csr'}
  - {DELETE: '/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{ns}-nodes'}
- scene: a node may register and update itself and read no other Node
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata: {name: 'n-{ns}'}
      spec: {unschedulable: true}
    as: system:node:n-{ns}/system:nodes
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: 'n-{ns}'}
  - GET: /api/v1/nodes/n-{ns}
    as: system:node:n-{ns}/system:nodes
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: 'n-{ns}'}
  - PATCH: /api/v1/nodes/n-{ns}/status
    body:
      status:
        nodeInfo: {kubeletVersion: v1.36.2}
    as: system:node:n-{ns}/system:nodes
    keep: [status.nodeInfo.kubeletVersion]
    code: 200
    answer: {status.nodeInfo.kubeletVersion: v1.36.2}
  - GET: /api/v1/nodes?fieldSelector=metadata.name=n-{ns}
    as: system:node:n-{ns}/system:nodes
    keep: [items.*.metadata.name]
    code: 200
    answer:
      items.*.metadata.name: ['n-{ns}']
  - {GET: '/api/v1/nodes/m-{ns}', as: 'system:node:n-{ns}/system:nodes', code: 403, reason: Forbidden}
  - {GET: /api/v1/nodes, as: 'system:node:n-{ns}/system:nodes', code: 403, reason: Forbidden}
  - {DELETE: '/api/v1/nodes/n-{ns}', as: 'system:node:n-{ns}/system:nodes', code: 403, reason: Forbidden}
  after:
  - {DELETE: '/api/v1/nodes/n-{ns}'}
