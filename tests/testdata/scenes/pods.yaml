- scene: a web server with probes gets its defaults
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: web
        labels: {app: web}
      spec:
        automountServiceAccountToken: false
        containers:
        - name: web
          image: nginx:1.27
          ports:
          - {containerPort: 80}
          - {name: metrics, containerPort: 9113}
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 128Mi}
          startupProbe:
            tcpSocket: {port: 80}
            failureThreshold: 30
          livenessProbe:
            httpGet: {path: /healthz, port: 80}
          readinessProbe:
            httpGet:
              port: metrics
              scheme: HTTPS
              httpHeaders:
              - {name: X-Probe, value: '1'}
            periodSeconds: 5
          lifecycle:
            preStop:
              httpGet: {port: 80}
            postStart:
              exec:
                command: ['true']
    code: 201
    answer:
      kind: Pod
      apiVersion: v1
      metadata:
        name: web
        namespace: '{ns}'
        uid: '*'
        resourceVersion: '*'
        generation: 1
        creationTimestamp: '*'
        labels: {app: web}
      spec:
        containers:
        - name: web
          image: nginx:1.27
          ports:
          - {containerPort: 80, protocol: TCP}
          - {name: metrics, containerPort: 9113, protocol: TCP}
          resources:
            limits: {memory: 128Mi}
            requests: {cpu: 100m, memory: 64Mi}
          livenessProbe:
            httpGet: {path: /healthz, port: 80, scheme: HTTP}
            timeoutSeconds: 1
            periodSeconds: 10
            successThreshold: 1
            failureThreshold: 3
          readinessProbe:
            httpGet:
              path: /
              port: metrics
              scheme: HTTPS
              httpHeaders:
              - {name: X-Probe, value: '1'}
            timeoutSeconds: 1
            periodSeconds: 5
            successThreshold: 1
            failureThreshold: 3
          startupProbe:
            tcpSocket: {port: 80}
            timeoutSeconds: 1
            periodSeconds: 10
            successThreshold: 1
            failureThreshold: 30
          lifecycle:
            postStart:
              exec:
                command: ['true']
            preStop:
              httpGet: {path: /, port: 80, scheme: HTTP}
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
          imagePullPolicy: IfNotPresent
        restartPolicy: Always
        terminationGracePeriodSeconds: 30
        dnsPolicy: ClusterFirst
        serviceAccountName: default
        serviceAccount: default
        automountServiceAccountToken: false
        securityContext: {}
        schedulerName: default-scheduler
        tolerations:
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
        priority: 0
        enableServiceLinks: true
        preemptionPolicy: PreemptLowerPriority
      status: {phase: Pending, qosClass: Burstable}
  - GET: /api/v1/namespaces/{ns}/pods/web
    keep: [spec.containers.0.livenessProbe, status.qosClass]
    code: 200
    answer:
      spec.containers.0.livenessProbe:
        httpGet: {path: /healthz, port: 80, scheme: HTTP}
        timeoutSeconds: 1
        periodSeconds: 10
        successThreshold: 1
        failureThreshold: 3
      status.qosClass: Burstable
- scene: a pod with a sidecar and an init container gets its defaults
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: app}
      spec:
        automountServiceAccountToken: false
        initContainers:
        - name: setup
          image: busybox:1
          command: ['true']
        - name: proxy
          image: envoy:1
          restartPolicy: Always
          startupProbe:
            httpGet: {path: /ready, port: 15021}
          ports:
          - {containerPort: 15001}
        containers:
        - {name: app, image: 'app:1'}
        terminationGracePeriodSeconds: 60
    code: 201
    answer:
      kind: Pod
      apiVersion: v1
      metadata: {name: app, namespace: '{ns}', uid: '*', resourceVersion: '*', generation: 1, creationTimestamp: '*'}
      spec:
        initContainers:
        - name: setup
          image: busybox:1
          command: ['true']
          resources: {}
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
          imagePullPolicy: IfNotPresent
        - name: proxy
          image: envoy:1
          ports:
          - {containerPort: 15001, protocol: TCP}
          resources: {}
          restartPolicy: Always
          startupProbe:
            httpGet: {path: /ready, port: 15021, scheme: HTTP}
            timeoutSeconds: 1
            periodSeconds: 10
            successThreshold: 1
            failureThreshold: 3
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
          imagePullPolicy: IfNotPresent
        containers:
        - name: app
          image: app:1
          resources: {}
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
          imagePullPolicy: IfNotPresent
        restartPolicy: Always
        terminationGracePeriodSeconds: 60
        dnsPolicy: ClusterFirst
        serviceAccountName: default
        serviceAccount: default
        automountServiceAccountToken: false
        securityContext: {}
        schedulerName: default-scheduler
        tolerations:
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
        priority: 0
        enableServiceLinks: true
        preemptionPolicy: PreemptLowerPriority
      status: {phase: Pending, qosClass: BestEffort}
  - GET: /api/v1/namespaces/{ns}/pods/app
    keep: [spec.initContainers.*.name, spec.initContainers.*.restartPolicy]
    code: 200
    answer:
      spec.initContainers.*.name: [setup, proxy]
      spec.initContainers.*.restartPolicy: [null, Always]
- scene: image volumes, variables from files and a sleep before the end
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: app}
      spec:
        automountServiceAccountToken: false
        initContainers:
        - name: write
          image: busybox:1
          volumeMounts:
          - {name: env, mountPath: /env}
        containers:
        - name: app
          image: app:1
          env:
          - name: COLOR
            valueFrom:
              fileKeyRef: {volumeName: env, path: settings.env, key: COLOR}
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          volumeMounts:
          - {name: model, mountPath: /model}
        volumes:
        - name: env
          emptyDir: {}
        - name: model
          image: {reference: 'registry.example.com/model:1'}
    keep: [spec.volumes, spec.containers.0.env, spec.containers.0.lifecycle]
    code: 201
    answer:
      spec.volumes:
      - name: env
        emptyDir: {}
      - name: model
        image: {reference: 'registry.example.com/model:1', pullPolicy: IfNotPresent}
      spec.containers.0.env:
      - name: COLOR
        valueFrom:
          fileKeyRef: {volumeName: env, path: settings.env, key: COLOR, optional: false}
      spec.containers.0.lifecycle:
        preStop:
          sleep: {seconds: 5}
  - GET: /api/v1/namespaces/{ns}/pods/app
    keep: [spec.volumes]
    code: 200
    answer:
      spec.volumes:
      - name: env
        emptyDir: {}
      - name: model
        image: {reference: 'registry.example.com/model:1', pullPolicy: IfNotPresent}
- scene: a pod with security contexts keeps them as they are
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: locked}
      spec:
        automountServiceAccountToken: false
        shareProcessNamespace: true
        enableServiceLinks: false
        securityContext:
          runAsNonRoot: true
          runAsUser: 1000
          runAsGroup: 3000
          fsGroup: 2000
          fsGroupChangePolicy: OnRootMismatch
          supplementalGroups: [4000]
          seccompProfile: {type: RuntimeDefault}
          sysctls:
          - {name: net.ipv4.ip_unprivileged_port_start, value: '0'}
        containers:
        - name: app
          image: app:1
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              add: [NET_BIND_SERVICE]
    code: 201
    answer:
      kind: Pod
      apiVersion: v1
      metadata: {name: locked, namespace: '{ns}', uid: '*', resourceVersion: '*', generation: 1, creationTimestamp: '*'}
      spec:
        containers:
        - name: app
          image: app:1
          resources: {}
          terminationMessagePath: /dev/termination-log
          terminationMessagePolicy: File
          imagePullPolicy: IfNotPresent
          securityContext:
            capabilities:
              add: [NET_BIND_SERVICE]
              drop: [ALL]
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
        restartPolicy: Always
        terminationGracePeriodSeconds: 30
        dnsPolicy: ClusterFirst
        serviceAccountName: default
        serviceAccount: default
        automountServiceAccountToken: false
        shareProcessNamespace: true
        securityContext:
          runAsUser: 1000
          runAsGroup: 3000
          runAsNonRoot: true
          supplementalGroups: [4000]
          fsGroup: 2000
          sysctls:
          - {name: net.ipv4.ip_unprivileged_port_start, value: '0'}
          fsGroupChangePolicy: OnRootMismatch
          seccompProfile: {type: RuntimeDefault}
        schedulerName: default-scheduler
        tolerations:
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
        priority: 0
        enableServiceLinks: false
        preemptionPolicy: PreemptLowerPriority
      status: {phase: Pending, qosClass: BestEffort}
  - GET: /api/v1/namespaces/{ns}/pods/locked
    keep: [spec.securityContext]
    code: 200
    answer:
      spec.securityContext:
        runAsUser: 1000
        runAsGroup: 3000
        runAsNonRoot: true
        supplementalGroups: [4000]
        fsGroup: 2000
        sysctls:
        - {name: net.ipv4.ip_unprivileged_port_start, value: '0'}
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
- scene: the pull policy follows the tag
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: app}
      spec:
        containers:
        - {name: none, image: nginx}
        - {name: latest, image: 'nginx:latest'}
        - {name: tag, image: 'nginx:1.27'}
        - {name: port, image: 'localhost:5000/nginx'}
        - {name: digest, image: 'nginx@sha256:0123456789012345678901234567890123456789012345678901234567890123'}
        - {name: said, image: 'nginx:latest', imagePullPolicy: Never}
    keep: [spec.containers.*.name, spec.containers.*.imagePullPolicy]
    code: 201
    answer:
      spec.containers.*.name: [none, latest, tag, port, digest, said]
      spec.containers.*.imagePullPolicy: [Always, Always, IfNotPresent, Always, IfNotPresent, Never]
- scene: the quality of service follows from requests and limits
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - {name: c, image: x}
    keep: [status.qosClass]
    code: 201
    answer: {status.qosClass: BestEffort}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        containers:
        - name: c
          image: x
          resources:
            requests: {cpu: 100m}
    keep: [status.qosClass]
    code: 201
    answer: {status.qosClass: Burstable}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: c}
      spec:
        containers:
        - name: c
          image: x
          resources:
            limits: {cpu: '1', memory: 1Gi}
    keep: [status.qosClass, spec.containers.0.resources]
    code: 201
    answer:
      status.qosClass: Guaranteed
      spec.containers.0.resources:
        limits: {cpu: '1', memory: 1Gi}
        requests: {cpu: '1', memory: 1Gi}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: d}
      spec:
        containers:
        - name: c
          image: x
          resources:
            limits: {cpu: '1', memory: 1Gi}
        - name: e
          image: x
          resources:
            limits: {cpu: '1'}
    keep: [status.qosClass]
    code: 201
    answer: {status.qosClass: Burstable}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: e}
      spec:
        initContainers:
        - {name: i, image: x}
        containers:
        - name: c
          image: x
          resources:
            limits: {cpu: '1', memory: 1Gi}
    keep: [status.qosClass]
    code: 201
    answer: {status.qosClass: Burstable}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: f}
      spec:
        containers:
        - name: c
          image: x
          resources:
            limits: {example.com/gpu: '1'}
    keep: [status.qosClass, spec.containers.0.resources]
    code: 201
    answer:
      status.qosClass: BestEffort
      spec.containers.0.resources:
        limits: {example.com/gpu: '1'}
        requests: {example.com/gpu: '1'}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/status
    body:
      status: {qosClass: Guaranteed}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: status.qosClass}
- scene: quantities are written in canonical form
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          resources:
            requests: {cpu: '0.1', memory: 1024Mi, ephemeral-storage: 1000M}
            limits: {cpu: 2000m, memory: 1.5Gi, ephemeral-storage: '1e10'}
    keep: [spec.containers.0.resources]
    code: 201
    answer:
      spec.containers.0.resources:
        limits: {cpu: '2', ephemeral-storage: '10e9', memory: 1536Mi}
        requests: {cpu: 100m, ephemeral-storage: 1G, memory: 1Gi}
- scene: a container may have a restart policy of its own
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        restartPolicy: Never
        containers:
        - {name: c, image: x, restartPolicy: OnFailure}
        - name: d
          image: x
          restartPolicy: Never
          restartPolicyRules:
          - action: Restart
            exitCodes:
              operator: In
              values: [42]
    keep: [spec.restartPolicy, spec.containers.*.restartPolicy, spec.containers.1.restartPolicyRules]
    code: 201
    answer:
      spec.restartPolicy: Never
      spec.containers.*.restartPolicy: [OnFailure, Never]
      spec.containers.1.restartPolicyRules:
      - action: Restart
        exitCodes:
          operator: In
          values: [42]
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        containers:
        - name: c
          image: x
          restartPolicyRules:
          - action: Restart
            exitCodes:
              operator: In
              values: [42]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.containers[0].restartPolicy'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: c}
      spec:
        containers:
        - {name: c, image: x, restartPolicy: Sometimes}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: 'spec.containers[0].restartPolicy'}
- scene: hostname, subdomain and host aliases
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        hostname: web-1
        subdomain: web
        setHostnameAsFQDN: true
        hostAliases:
        - ip: 10.0.0.1
          hostnames: [db.local, db]
        containers:
        - {name: c, image: x}
    keep: [spec.hostname, spec.subdomain, spec.setHostnameAsFQDN, spec.hostAliases]
    code: 201
    answer:
      spec.hostname: web-1
      spec.subdomain: web
      spec.setHostnameAsFQDN: true
      spec.hostAliases:
      - ip: 10.0.0.1
        hostnames: [db.local, db]
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        hostname: web.1
        subdomain: Web
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.hostname}
    - {reason: FieldValueInvalid, field: spec.subdomain}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: c}
      spec:
        hostAliases:
        - ip: db
          hostnames: [not ok]
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.hostAliases[0].ip'}
    - {reason: FieldValueInvalid, field: 'spec.hostAliases[0].hostnames[0]'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: d}
      spec:
        hostnameOverride: any.name.example.com
        containers:
        - {name: c, image: x}
    keep: [spec.hostnameOverride]
    code: 201
    answer: {spec.hostnameOverride: any.name.example.com}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: e}
      spec:
        hostnameOverride: any
        setHostnameAsFQDN: true
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.hostnameOverride}
- scene: DNS policy None needs a name server
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        dnsPolicy: None
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec.dnsConfig}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        dnsPolicy: None
        dnsConfig:
          nameservers: [192.0.2.1]
          searches: [corp.example.com, _tcp.local]
          options:
          - {name: ndots, value: '2'}
          - {name: edns0}
        containers:
        - {name: c, image: x}
    keep: [spec.dnsPolicy, spec.dnsConfig]
    code: 201
    answer:
      spec.dnsPolicy: None
      spec.dnsConfig:
        nameservers: [192.0.2.1]
        searches: [corp.example.com, _tcp.local]
        options:
        - {name: ndots, value: '2'}
        - {name: edns0}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        dnsConfig:
          nameservers: [one.one, 192.0.2.1, 192.0.2.2, 192.0.2.3]
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.dnsConfig.nameservers}
    - {reason: FieldValueInvalid, field: 'spec.dnsConfig.nameservers[0]'}
- scene: containers need names of their own and an image
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec.containers}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers: []
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec.containers}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - {name: c, image: x}
        - {name: c, image: y}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueDuplicate, field: 'spec.containers[1].name'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        initContainers:
        - {name: c, image: x}
        containers:
        - {name: c, image: y}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueDuplicate, field: 'spec.initContainers[0].name'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - {image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.containers[0].name'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - {name: c, image: ' nginx'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].image'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          ports:
          - {containerPort: 80, name: web}
          - {containerPort: 81, name: web}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueDuplicate, field: 'spec.containers[0].ports[1].name'}
- scene: environment variables have one source and a name without an equals sign
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          env:
          - name: A
            value: '1'
            valueFrom:
              fieldRef: {fieldPath: metadata.name}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].env[0].valueFrom'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          env:
          - name: A
            valueFrom:
              fieldRef: {fieldPath: spec.replicas}
          - name: B
            valueFrom: {}
          - name: C
            valueFrom:
              configMapKeyRef: {name: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].env[0].valueFrom.fieldRef.fieldPath'}
    - {reason: FieldValueInvalid, field: 'spec.containers[0].env[1].valueFrom'}
    - {reason: FieldValueRequired, field: 'spec.containers[0].env[2].valueFrom.configMapKeyRef.key'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          env:
          - {name: A=B}
          - {value: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].env[0].name'}
    - {reason: FieldValueRequired, field: 'spec.containers[0].env[1].name'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          envFrom:
          - {}
          - configMapRef: {name: x}
            secretRef: {name: x}
          - configMapRef: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].envFrom'}
    - {reason: FieldValueInvalid, field: 'spec.containers[0].envFrom'}
    - {reason: FieldValueRequired, field: 'spec.containers[0].envFrom[2].configMapRef.name'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          env:
          - {name: with space, value: ok}
          - {name: 9-dots.and-dashes, value: ok}
          - {name: A, value: '1'}
          - {name: A, value: '2'}
    keep: [spec.containers.0.env]
    code: 201
    answer:
      spec.containers.0.env:
      - {name: with space, value: ok}
      - {name: 9-dots.and-dashes, value: ok}
      - {name: A, value: '1'}
      - {name: A, value: '2'}
- scene: requests may not exceed limits
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          resources:
            requests: {memory: 2Gi}
            limits: {memory: 1Gi}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].resources.requests'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          resources:
            requests: {cpu: '-1'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].resources.requests[cpu]'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          resources:
            requests: {cores: '1'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].resources.requests[cores]'}
    - {reason: FieldValueInvalid, field: 'spec.containers[0].resources.requests[cores]'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          resources:
            requests: {example.com/gpu: '1'}
            limits: {example.com/gpu: '2'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].resources.requests'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          resources:
            requests: {memory: 1GB}
    code: 400
    reason: BadRequest
- scene: tolerations, affinity and spread constraints are checked
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        tolerations:
        - {operator: Exists, value: x}
        - {operator: Equal}
        - {key: a, operator: Like}
        - {key: a, effect: Never}
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.tolerations[0].operator'}
    - {reason: FieldValueInvalid, field: 'spec.tolerations[1].operator'}
    - {reason: FieldValueNotSupported, field: 'spec.tolerations[2].operator'}
    - {reason: FieldValueNotSupported, field: 'spec.tolerations[3].effect'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        affinity:
          nodeAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              nodeSelectorTerms:
              - matchExpressions:
                - {key: a, operator: In}
                - key: a
                  operator: Gt
                  values: ['1', '2']
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[0].values'}
    - {reason: FieldValueRequired, field: 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchExpressions[1].values'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        affinity:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: zone
              labelSelector:
                matchExpressions:
                - {key: a, operator: In}
            preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 0
              podAffinityTerm: {topologyKey: zone}
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].labelSelector.matchExpressions[0].values'}
    - {reason: FieldValueInvalid, field: 'spec.affinity.podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution[0].weight'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        topologySpreadConstraints:
        - {maxSkew: 0, whenUnsatisfiable: Maybe}
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.topologySpreadConstraints[0].maxSkew'}
    - {reason: FieldValueRequired, field: 'spec.topologySpreadConstraints[0].topologyKey'}
    - {reason: FieldValueNotSupported, field: 'spec.topologySpreadConstraints[0].whenUnsatisfiable'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        topologySpreadConstraints:
        - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway, minDomains: 2}
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.topologySpreadConstraints[0].minDomains'}
- scene: security settings that contradict each other are refused
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        containers:
        - name: c
          image: x
          securityContext: {privileged: true, allowPrivilegeEscalation: false}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].securityContext'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        securityContext:
          runAsUser: -1
          seccompProfile: {type: Localhost}
          sysctls:
          - {name: Bad Name, value: '1'}
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.securityContext.runAsUser}
    - {reason: FieldValueInvalid, field: 'spec.securityContext.sysctls[0].name'}
    - {reason: FieldValueRequired, field: spec.securityContext.seccompProfile.localhostProfile}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        hostPID: true
        shareProcessNamespace: true
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.securityContext.shareProcessNamespace}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        os: {name: windows}
        hostPID: true
        securityContext: {runAsUser: 1000}
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.hostPID}
    - {reason: FieldValueForbidden, field: spec.securityContext.runAsUser}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        hostUsers: false
        hostNetwork: true
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.hostNetwork}
- scene: image, labels, deadline and new tolerations may change
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        initContainers:
        - {name: i, image: 'busybox:1'}
        containers:
        - name: c
          image: nginx:1
          env:
          - {name: A, value: '1'}
    keep: [metadata.generation, spec.tolerations]
    code: 201
    answer:
      metadata.generation: 1
      spec.tolerations:
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    type: strategic
    body:
      spec:
        initContainers:
        - {name: i, image: 'busybox:2'}
        containers:
        - {name: c, image: 'nginx:2'}
    keep: [metadata.generation, spec.containers.0.image, spec.initContainers.0.image]
    code: 200
    answer: {metadata.generation: 2, spec.containers.0.image: 'nginx:2', spec.initContainers.0.image: 'busybox:2'}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    body:
      metadata:
        labels: {app: web}
        annotations: {a: b}
    keep: [metadata.generation, metadata.labels]
    code: 200
    answer:
      metadata.generation: 2
      metadata.labels: {app: web}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    body:
      spec: {activeDeadlineSeconds: 100}
    keep: [metadata.generation, spec.activeDeadlineSeconds]
    code: 200
    answer: {metadata.generation: 3, spec.activeDeadlineSeconds: 100}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    body:
      spec: {activeDeadlineSeconds: 50}
    keep: [spec.activeDeadlineSeconds]
    code: 200
    answer: {spec.activeDeadlineSeconds: 50}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    body:
      spec: {activeDeadlineSeconds: 200}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.activeDeadlineSeconds}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    body:
      spec: {activeDeadlineSeconds: null}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.activeDeadlineSeconds}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    type: jsonpatch
    body:
    - op: add
      path: /spec/tolerations/-
      value: {key: new, operator: Exists}
    keep: [spec.tolerations]
    code: 200
    answer:
      spec.tolerations:
      - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
      - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 300}
      - {key: new, operator: Exists}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    body:
      spec:
        tolerations: []
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.tolerations}
- scene: binding a pod sets its node once
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: c, image: x}
    save: {uid: metadata.uid}
    keep: [status]
    code: 201
    answer:
      status: {phase: Pending, qosClass: BestEffort}
  - POST: /api/v1/namespaces/{ns}/pods/a/binding
    body:
      apiVersion: v1
      kind: Binding
      metadata:
        name: a
        annotations: {chosen: by-hand}
      target: {apiVersion: v1, kind: Node, name: '{ns}-n'}
    code: 201
    answer:
      kind: Status
      apiVersion: v1
      metadata: {}
      status: Success
      code: 201
  - GET: /api/v1/namespaces/{ns}/pods/a
    keep: [spec.nodeName, metadata.annotations, metadata.generation, status.phase, status.conditions]
    code: 200
    answer:
      spec.nodeName: '{ns}-n'
      metadata.annotations: {chosen: by-hand}
      metadata.generation: 1
      status.phase: Pending
      status.conditions:
      - {type: PodScheduled, status: 'True', lastProbeTime: null, lastTransitionTime: '*'}
  - POST: /api/v1/namespaces/{ns}/pods/a/binding
    body:
      apiVersion: v1
      kind: Binding
      metadata: {name: a}
      target: {apiVersion: v1, kind: Node, name: '{ns}-m'}
    code: 409
    reason: Conflict
  - POST: /api/v1/namespaces/{ns}/pods/nope/binding
    body:
      apiVersion: v1
      kind: Binding
      metadata: {name: nope}
      target: {apiVersion: v1, kind: Node, name: '{ns}-m'}
    code: 404
    reason: NotFound
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
- scene: podIP and podIPs stay in step
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: c, image: x}
    save: {uid: metadata.uid}
    keep: [status]
    code: 201
    answer:
      status: {phase: Pending, qosClass: BestEffort}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/status
    body:
      status: {podIP: 10.0.0.5}
    keep: [status.podIP, status.podIPs]
    code: 200
    answer:
      status.podIP: 10.0.0.5
      status.podIPs:
      - {ip: 10.0.0.5}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/status
    body:
      status:
        podIP: 10.0.0.6
        podIPs:
        - {ip: 10.0.0.6}
        - {ip: 'fd00::6'}
    keep: [status.podIP, status.podIPs]
    code: 200
    answer:
      status.podIP: 10.0.0.6
      status.podIPs:
      - {ip: 10.0.0.6}
      - {ip: 'fd00::6'}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/status
    body:
      status: {podIP: 10.0.0.7}
    keep: [status.podIP, status.podIPs]
    code: 200
    answer:
      status.podIP: 10.0.0.7
      status.podIPs:
      - {ip: 10.0.0.7}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/status
    body:
      status:
        podIP: 10.0.0.7
        podIPs:
        - {ip: 10.0.0.7}
        - {ip: 10.0.0.8}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: status.podIPs}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/status
    body:
      status:
        podIP: nowhere
        podIPs:
        - {ip: nowhere}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'status.podIPs[0]'}
- scene: the status of a running pod is written by its node
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: a
        labels: {app: web}
      spec:
        nodeName: '{ns}-n'
        containers:
        - {name: c, image: x}
    keep: [status]
    code: 201
    answer:
      status: {phase: Pending, qosClass: BestEffort}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/status
    type: strategic
    body:
      metadata:
        labels: {sneaked: in}
      spec: {hostname: sneaked}
      status:
        phase: Running
        startTime: '2020-01-01T00:00:00Z'
        hostIP: 192.0.2.1
        hostIPs:
        - {ip: 192.0.2.1}
        observedGeneration: 1
        conditions:
        - {type: Initialized, status: 'True'}
        - {type: Ready, status: 'True', observedGeneration: 1}
        - {type: ContainersReady, status: 'True'}
        - {type: example.com/custom, status: 'True'}
        containerStatuses:
        - name: c
          image: x
          imageID: sha256:1
          containerID: containerd://1
          ready: true
          started: true
          restartCount: 0
          state:
            running: {startedAt: '2020-01-01T00:00:01Z'}
    until: {spec.hostname: null}
    keep: [status, metadata.labels]
    code: 200
    answer:
      status:
        observedGeneration: 1
        phase: Running
        conditions:
        - {type: Initialized, status: 'True', lastProbeTime: null, lastTransitionTime: null}
        - {type: Ready, observedGeneration: 1, status: 'True', lastProbeTime: null, lastTransitionTime: null}
        - {type: ContainersReady, status: 'True', lastProbeTime: null, lastTransitionTime: null}
        - {type: example.com/custom, status: 'True', lastProbeTime: null, lastTransitionTime: null}
        hostIP: 192.0.2.1
        hostIPs:
        - {ip: 192.0.2.1}
        startTime: '*'
        containerStatuses:
        - name: c
          state:
            running: {startedAt: '2020-01-01T00:00:01Z'}
          lastState: {}
          ready: true
          restartCount: 0
          image: x
          imageID: sha256:1
          containerID: containerd://1
          started: true
        qosClass: BestEffort
      metadata.labels: {app: web, sneaked: in}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/status
    type: strategic
    body:
      status:
        conditions:
        - {type: Ready, status: 'False', reason: ContainersNotReady}
    keep: [status.conditions]
    code: 200
    answer:
      status.conditions:
      - {type: Initialized, status: 'True', lastProbeTime: null, lastTransitionTime: null}
      - {type: Ready, observedGeneration: 1, status: 'False', lastProbeTime: null, lastTransitionTime: null, reason: ContainersNotReady}
      - {type: ContainersReady, status: 'True', lastProbeTime: null, lastTransitionTime: null}
      - {type: example.com/custom, status: 'True', lastProbeTime: null, lastTransitionTime: null}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    body:
      status: {phase: Failed}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Running}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
- scene: evicting a pod deletes it with its grace period
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: a
        labels: {app: web}
      spec:
        nodeName: '{ns}-n'
        containers:
        - {name: c, image: x}
    keep: [status]
    code: 201
    answer:
      status: {phase: Pending, qosClass: BestEffort}
  - POST: /api/v1/namespaces/{ns}/pods/a/eviction?dryRun=All
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: a}
    code: 201
    answer:
      kind: Status
      apiVersion: v1
      metadata: {}
      status: Success
      code: 201
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {metadata.deletionTimestamp: null}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: a}
  - POST: /api/v1/namespaces/{ns}/pods/a/eviction
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: b}
    code: 400
    reason: BadRequest
  - POST: /api/v1/namespaces/{ns}/pods/a/eviction
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: a}
      deleteOptions:
        preconditions: {uid: 11111111-2222-3333-4444-555555555555}
    code: 409
    reason: Conflict
  - POST: /api/v1/namespaces/{ns}/pods/a/eviction
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: a}
      deleteOptions: {gracePeriodSeconds: 7}
    code: 201
    answer:
      kind: Status
      apiVersion: v1
      metadata: {}
      status: Success
      code: 201
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {metadata.deletionTimestamp: '*'}
    keep: [metadata.deletionGracePeriodSeconds, status.conditions.*.type, status.conditions.*.reason]
    code: 200
    answer:
      metadata.deletionGracePeriodSeconds: 7
      status.conditions.*.type: [DisruptionTarget]
      status.conditions.*.reason: [EvictionByEvictionAPI]
  - POST: /api/v1/namespaces/{ns}/pods/nope/eviction
    body:
      apiVersion: policy/v1
      kind: Eviction
      metadata: {name: nope}
    code: 404
    reason: NotFound
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
- scene: ephemeral containers are added through their own path and never leave
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: c, image: x}
    save: {uid: metadata.uid}
    keep: [status]
    code: 201
    answer:
      status: {phase: Pending, qosClass: BestEffort}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/ephemeralcontainers
    type: strategic
    body:
      spec:
        ephemeralContainers:
        - {name: debug, image: 'busybox:1', targetContainerName: c, stdin: true, tty: true}
    keep: [spec.ephemeralContainers.*.name, spec.ephemeralContainers.*.imagePullPolicy, spec.ephemeralContainers.*.terminationMessagePath, spec.ephemeralContainers.*.targetContainerName, metadata.generation]
    code: 200
    answer:
      spec.ephemeralContainers.*.name: [debug]
      spec.ephemeralContainers.*.imagePullPolicy: [IfNotPresent]
      spec.ephemeralContainers.*.terminationMessagePath: [/dev/termination-log]
      spec.ephemeralContainers.*.targetContainerName: [c]
      metadata.generation: 2
  - PATCH: /api/v1/namespaces/{ns}/pods/a/ephemeralcontainers
    type: strategic
    body:
      spec:
        ephemeralContainers:
        - {name: debug, image: 'busybox:2'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.ephemeralContainers}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/ephemeralcontainers
    type: merge
    body:
      spec:
        ephemeralContainers: []
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.ephemeralContainers}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/ephemeralcontainers
    type: strategic
    body:
      spec:
        ephemeralContainers:
        - {name: more, image: x, targetContainerName: nope}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotFound, field: 'spec.ephemeralContainers[0].targetContainerName'}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/ephemeralcontainers
    type: strategic
    body:
      spec:
        ephemeralContainers:
        - name: more
          image: x
          ports:
          - {containerPort: 80}
          livenessProbe:
            tcpSocket: {port: 80}
          resources:
            requests: {cpu: '1'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: 'spec.ephemeralContainers[0].ports'}
    - {reason: FieldValueForbidden, field: 'spec.ephemeralContainers[0].resources'}
    - {reason: FieldValueForbidden, field: 'spec.ephemeralContainers[0].livenessProbe'}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    type: strategic
    body:
      spec:
        ephemeralContainers:
        - {name: more, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        containers:
        - {name: c, image: x}
        ephemeralContainers:
        - {name: debug, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.ephemeralContainers}
  - GET: /api/v1/namespaces/{ns}/pods/a/ephemeralcontainers
    keep: [kind, spec.ephemeralContainers.*.name]
    code: 200
    answer:
      kind: Pod
      spec.ephemeralContainers.*.name: [debug]
- scene: resources change in place through resize alone
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - name: c
          image: x
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {cpu: 200m, memory: 128Mi}
          resizePolicy:
          - {resourceName: memory, restartPolicy: RestartContainer}
    keep: [metadata.generation, spec.containers.0.resizePolicy]
    code: 201
    answer:
      metadata.generation: 1
      spec.containers.0.resizePolicy:
      - {resourceName: memory, restartPolicy: RestartContainer}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/resize
    type: strategic
    body:
      spec:
        containers:
        - name: c
          resources:
            requests: {cpu: 150m}
            limits: {cpu: 300m}
    keep: [metadata.generation, spec.containers.0.resources]
    code: 200
    answer:
      metadata.generation: 2
      spec.containers.0.resources:
        limits: {cpu: 300m, memory: 128Mi}
        requests: {cpu: 150m, memory: 64Mi}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    type: strategic
    body:
      spec:
        containers:
        - name: c
          resources:
            requests: {cpu: 160m}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/resize
    type: strategic
    body:
      spec:
        containers:
        - {name: c, image: other}
    keep: [metadata.generation, spec.containers.0.image]
    code: 200
    answer: {metadata.generation: 2, spec.containers.0.image: x}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/resize
    type: strategic
    body:
      spec:
        containers:
        - name: c
          resources:
            requests: {cpu: 300m, memory: 128Mi}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/resize
    type: strategic
    body:
      spec:
        containers:
        - name: c
          resources:
            requests: {cpu: '1'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].resources.requests'}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/resize
    type: strategic
    body:
      spec:
        containers:
        - name: c
          resources:
            requests: {ephemeral-storage: 1Gi}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec}
  - GET: /api/v1/namespaces/{ns}/pods/a/resize
    keep: [kind, spec.containers.0.resources]
    code: 200
    answer:
      kind: Pod
      spec.containers.0.resources:
        limits: {cpu: 300m, memory: 128Mi}
        requests: {cpu: 150m, memory: 64Mi}
- scene: a pod without resources cannot be resized out of its quality of service
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: c, image: x}
    save: {uid: metadata.uid}
    keep: [status]
    code: 201
    answer:
      status: {phase: Pending, qosClass: BestEffort}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/resize
    type: strategic
    body:
      spec:
        containers:
        - name: c
          resources:
            requests: {cpu: 100m}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec}
- scene: a pod without a node is deleted at once
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: nobody
        containers:
        - {name: c, image: x}
    save: {uid: metadata.uid}
    keep: [status]
    code: 201
    answer:
      status: {phase: Pending, qosClass: BestEffort}
  - DELETE: /api/v1/namespaces/{ns}/pods/a
    keep: [kind, metadata.name, metadata.deletionGracePeriodSeconds]
    code: 200
    answer: {kind: Pod, metadata.name: a, metadata.deletionGracePeriodSeconds: 0}
  - {GET: '/api/v1/namespaces/{ns}/pods/a', code: 404, reason: NotFound}
- scene: a pod on a node stays for its grace period, which can be shortened but not stretched
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: a
        labels: {app: web}
      spec:
        nodeName: '{ns}-n'
        containers:
        - {name: c, image: x}
    keep: [status]
    code: 201
    answer:
      status: {phase: Pending, qosClass: BestEffort}
  - DELETE: /api/v1/namespaces/{ns}/pods/a
    until: {metadata.deletionTimestamp: '*'}
    keep: [kind, metadata.deletionGracePeriodSeconds, metadata.generation, status.phase]
    code: 200
    answer: {kind: Pod, metadata.deletionGracePeriodSeconds: 30, metadata.generation: 2, status.phase: Pending}
  - DELETE: /api/v1/namespaces/{ns}/pods/a?gracePeriodSeconds=10
    keep: [metadata.deletionGracePeriodSeconds]
    code: 200
    answer: {metadata.deletionGracePeriodSeconds: 10}
  - DELETE: /api/v1/namespaces/{ns}/pods/a?gracePeriodSeconds=100
    keep: [metadata.deletionGracePeriodSeconds]
    code: 200
    answer: {metadata.deletionGracePeriodSeconds: 10}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    body:
      metadata:
        labels: {still: editable}
    keep: [metadata.labels]
    code: 200
    answer:
      metadata.labels: {app: web, still: editable}
  - DELETE: /api/v1/namespaces/{ns}/pods/a
    body: {gracePeriodSeconds: 0}
    keep: [kind]
    code: 200
    answer: {kind: Pod}
  - {GET: '/api/v1/namespaces/{ns}/pods/a', code: 404, reason: NotFound}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
- scene: a finished pod is deleted at once
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: a
        labels: {app: web}
      spec:
        nodeName: '{ns}-n'
        containers:
        - {name: c, image: x}
    keep: [status]
    code: 201
    answer:
      status: {phase: Pending, qosClass: BestEffort}
  - PATCH: /api/v1/namespaces/{ns}/pods/a/status
    body:
      status: {phase: Succeeded}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Succeeded}
  - DELETE: /api/v1/namespaces/{ns}/pods/a
    keep: [metadata.deletionGracePeriodSeconds]
    code: 200
    answer: {metadata.deletionGracePeriodSeconds: 0}
  - {GET: '/api/v1/namespaces/{ns}/pods/a', code: 404, reason: NotFound}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
- scene: a gated pod waits, and its gates can only be taken away
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', kubernetes.io/hostname: '{ns}-a', zone: '1'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: '{ns}-a'}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.0.key: scene, spec.taints.1: null}
    keep: [status.allocatable]
    code: 200
    answer:
      status.allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulingGates:
        - {name: example.com/one}
        - {name: example.com/two}
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - {name: c, image: x}
    keep: [spec.schedulingGates, status.conditions]
    code: 201
    answer:
      spec.schedulingGates:
      - {name: example.com/one}
      - {name: example.com/two}
      status.conditions:
      - {type: PodScheduled, status: 'False', lastProbeTime: null, lastTransitionTime: '*', reason: SchedulingGated, message: Scheduling is blocked due to non-empty scheduling gates}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    type: strategic
    body:
      spec:
        schedulingGates:
        - {name: example.com/three}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: 'spec.schedulingGates[0].name'}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    type: strategic
    body:
      spec:
        schedulingGates:
        - {name: example.com/one, $patch: delete}
        nodeSelector: {zone: '1'}
    keep: [spec.schedulingGates, spec.nodeSelector]
    code: 200
    answer:
      spec.schedulingGates:
      - {name: example.com/two}
      spec.nodeSelector: {scene: '{ns}', zone: '1'}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    type: strategic
    body:
      spec:
        nodeSelector: {zone: null}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.nodeSelector}
  - POST: /api/v1/namespaces/{ns}/pods/a/binding
    body:
      apiVersion: v1
      kind: Binding
      metadata: {name: a}
      target: {kind: Node, name: '{ns}-a'}
    code: 409
    reason: Conflict
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    body:
      spec: {schedulingGates: null}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: a}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {spec.nodeName: '{ns}-a'}
    keep: [status.conditions]
    code: 200
    answer:
      status.conditions:
      - {type: PodScheduled, status: 'True', lastProbeTime: null, lastTransitionTime: '*'}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/api/v1/nodes/{ns}-b'}
- scene: a gated pod cannot name its node
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        nodeName: n
        schedulingGates:
        - {name: example.com/one}
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.nodeName}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulingGates:
        - {name: one gate}
        - {name: example.com/a}
        - {name: example.com/a}
        containers:
        - {name: c, image: x}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.schedulingGates[0]'}
    - {reason: FieldValueDuplicate, field: 'spec.schedulingGates[2]'}
- scene: a pod waits until a node has the labels it asks for
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', kubernetes.io/hostname: '{ns}-a', zone: '1'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: '{ns}-a'}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.0.key: scene, spec.taints.1: null}
    keep: [status.allocatable]
    code: 200
    answer:
      status.allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        nodeSelector: {scene: '{ns}', disk: ssd}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - {name: c, image: x}
    keep: [status]
    code: 201
    answer:
      status: {phase: Pending, qosClass: BestEffort}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {status.conditions.0.reason: Unschedulable}
    keep: [status.phase, status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.phase: Pending
      status.conditions.*.type: [PodScheduled]
      status.conditions.*.status: ['False']
      status.conditions.*.reason: [Unschedulable]
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=involvedObject.name=a
    until: {items.0.reason: FailedScheduling}
    keep: [items.0.type, items.0.reportingComponent, items.0.involvedObject.kind]
    code: 200
    answer: {items.0.type: Warning, items.0.reportingComponent: default-scheduler, items.0.involvedObject.kind: Pod}
  - PATCH: /api/v1/nodes/{ns}-a
    body:
      metadata:
        labels: {disk: ssd}
    keep: [metadata.labels.disk]
    code: 200
    answer: {metadata.labels.disk: ssd}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {spec.nodeName: '{ns}-a'}
    keep: [status.conditions]
    code: 200
    answer:
      status.conditions:
      - {type: PodScheduled, status: 'True', lastProbeTime: null, lastTransitionTime: '*'}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/api/v1/nodes/{ns}-b'}
- scene: a taint keeps pods away that do not tolerate it
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', kubernetes.io/hostname: '{ns}-a', zone: '1'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: '{ns}-a'}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.0.key: scene, spec.taints.1: null}
    keep: [status.allocatable]
    code: 200
    answer:
      status.allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, value: other, effect: NoSchedule}
        containers:
        - {name: c, image: x}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {status.conditions.0.reason: Unschedulable}
    keep: [status.phase, status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.phase: Pending
      status.conditions.*.type: [PodScheduled]
      status.conditions.*.status: ['False']
      status.conditions.*.reason: [Unschedulable]
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, value: '{ns}'}
        containers:
        - {name: c, image: x}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/b
    until: {spec.nodeName: '{ns}-a'}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - PATCH: /api/v1/namespaces/{ns}/pods/a
    type: jsonpatch
    body:
    - op: add
      path: /spec/tolerations/-
      value: {key: scene, operator: Exists}
    keep: [metadata.generation]
    code: 200
    answer: {metadata.generation: 2}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {spec.nodeName: '{ns}-a'}
    keep: [status.conditions]
    code: 200
    answer:
      status.conditions:
      - {type: PodScheduled, status: 'True', lastProbeTime: null, lastTransitionTime: '*'}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/api/v1/nodes/{ns}-b'}
- scene: anti-affinity puts one pod on each node and leaves the third waiting
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', kubernetes.io/hostname: '{ns}-a', zone: '1'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: '{ns}-a'}
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-b'
        labels: {scene: '{ns}', kubernetes.io/hostname: '{ns}-b', zone: '2'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: '{ns}-b'}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.0.key: scene, spec.taints.1: null}
    keep: [status.allocatable]
    code: 200
    answer:
      status.allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
  - GET: /api/v1/nodes/{ns}-b
    until: {spec.taints.0.key: scene, spec.taints.1: null}
    keep: [status.allocatable]
    code: 200
    answer:
      status.allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: p1
        labels: {app: db}
      spec:
        nodeSelector: {scene: '{ns}'}
        affinity:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: db}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - {name: c, image: x}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: p2
        labels: {app: db}
      spec:
        nodeSelector: {scene: '{ns}'}
        affinity:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: db}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - {name: c, image: x}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/p1
    until: {spec.nodeName: '*'}
    save: {first: spec.nodeName}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/p2
    until: {spec.nodeName: '*'}
    save: {second: spec.nodeName}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods?fieldSelector=spec.nodeName={ns}-a
    until: {items.0.metadata.name: '*', items.1: null}
    keep: [kind]
    code: 200
    answer: {kind: PodList}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: a
        labels: {app: db}
      spec:
        nodeSelector: {scene: '{ns}'}
        affinity:
          podAntiAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: db}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - {name: c, image: x}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {status.conditions.0.reason: Unschedulable}
    keep: [status.phase, status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.phase: Pending
      status.conditions.*.type: [PodScheduled]
      status.conditions.*.status: ['False']
      status.conditions.*.reason: [Unschedulable]
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/api/v1/nodes/{ns}-b'}
- scene: spread constraints share pods out between zones
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', kubernetes.io/hostname: '{ns}-a', zone: '1'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: '{ns}-a'}
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-b'
        labels: {scene: '{ns}', kubernetes.io/hostname: '{ns}-b', zone: '2'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: '{ns}-b'}
  - GET: /api/v1/nodes/{ns}-b
    until: {spec.taints.0.key: scene, spec.taints.1: null}
    keep: [status.allocatable]
    code: 200
    answer:
      status.allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: p1
        labels: {app: web}
      spec:
        nodeSelector: {scene: '{ns}', zone: '1'}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - {name: c, image: x}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/p1
    until: {spec.nodeName: '{ns}-a'}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: p2
        labels: {app: web}
      spec:
        nodeSelector: {scene: '{ns}'}
        topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app: web}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - {name: c, image: x}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/p2
    until: {spec.nodeName: '{ns}-b'}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - PATCH: /api/v1/nodes/{ns}-b
    body:
      spec: {unschedulable: true}
    keep: [spec.unschedulable]
    code: 200
    answer: {spec.unschedulable: true}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: p3
        labels: {app: web}
      spec:
        nodeSelector: {scene: '{ns}', zone: '1'}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - {name: c, image: x}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/p3
    until: {spec.nodeName: '{ns}-a'}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata:
        name: a
        labels: {app: web}
      spec:
        nodeSelector: {scene: '{ns}'}
        topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app: web}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - {name: c, image: x}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {status.conditions.0.reason: Unschedulable}
    keep: [status.phase, status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.phase: Pending
      status.conditions.*.type: [PodScheduled]
      status.conditions.*.status: ['False']
      status.conditions.*.reason: [Unschedulable]
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/api/v1/nodes/{ns}-b'}
- scene: a pod that asks for too much waits until there is room
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', kubernetes.io/hostname: '{ns}-a', zone: '1'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: '{ns}-a'}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.0.key: scene, spec.taints.1: null}
    keep: [status.allocatable]
    code: 200
    answer:
      status.allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: first}
      spec:
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - name: c
          image: x
          resources:
            requests: {cpu: 1500m}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/first
    until: {spec.nodeName: '{ns}-a'}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - name: c
          image: x
          resources:
            requests: {cpu: '1'}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {status.conditions.0.reason: Unschedulable}
    keep: [status.phase, status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.phase: Pending
      status.conditions.*.type: [PodScheduled]
      status.conditions.*.status: ['False']
      status.conditions.*.reason: [Unschedulable]
  - DELETE: /api/v1/namespaces/{ns}/pods/first?gracePeriodSeconds=0
    keep: [kind]
    code: 200
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {spec.nodeName: '{ns}-a'}
    keep: [status.conditions]
    code: 200
    answer:
      status.conditions:
      - {type: PodScheduled, status: 'True', lastProbeTime: null, lastTransitionTime: '*'}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/api/v1/nodes/{ns}-b'}
- scene: host ports, extended resources and the number of pods limit a node
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', kubernetes.io/hostname: '{ns}-a', zone: '1'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: '{ns}-a'}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.0.key: scene, spec.taints.1: null}
    keep: [status.allocatable]
    code: 200
    answer:
      status.allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
  - PATCH: /api/v1/nodes/{ns}-a/status
    body:
      status:
        capacity: {example.com/gpu: '1'}
        allocatable: {example.com/gpu: '1', pods: '2'}
    keep: [status.allocatable]
    code: 200
    answer:
      status.allocatable: {cpu: '2', example.com/gpu: '1', memory: 4Gi, pods: '2'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: one}
      spec:
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - name: c
          image: x
          ports:
          - {containerPort: 80, hostPort: 80}
          resources:
            limits: {example.com/gpu: '1'}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/one
    until: {spec.nodeName: '{ns}-a'}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - name: c
          image: x
          ports:
          - {containerPort: 8080, hostPort: 80}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {status.conditions.0.reason: Unschedulable}
    keep: [status.phase, status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.phase: Pending
      status.conditions.*.type: [PodScheduled]
      status.conditions.*.status: ['False']
      status.conditions.*.reason: [Unschedulable]
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: gpu}
      spec:
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - name: c
          image: x
          resources:
            limits: {example.com/gpu: '1'}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/gpu
    until: {status.conditions.0.reason: Unschedulable}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/api/v1/nodes/{ns}-b'}
- scene: a cordoned node takes no new pods until it is uncordoned
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', kubernetes.io/hostname: '{ns}-a', zone: '1'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: '{ns}-a'}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.0.key: scene, spec.taints.1: null}
    keep: [status.allocatable]
    code: 200
    answer:
      status.allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
  - PATCH: /api/v1/nodes/{ns}-a
    body:
      spec: {unschedulable: true}
    keep: [spec.unschedulable]
    code: 200
    answer: {spec.unschedulable: true}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.1.key: node.kubernetes.io/unschedulable}
    keep: [spec.taints.*.key, spec.taints.*.effect]
    code: 200
    answer:
      spec.taints.*.key: [scene, node.kubernetes.io/unschedulable]
      spec.taints.*.effect: [NoSchedule, NoSchedule]
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - {name: c, image: x}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {status.conditions.0.reason: Unschedulable}
    keep: [status.phase, status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.phase: Pending
      status.conditions.*.type: [PodScheduled]
      status.conditions.*.status: ['False']
      status.conditions.*.reason: [Unschedulable]
  - PATCH: /api/v1/nodes/{ns}-a
    body:
      spec: {unschedulable: null}
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: '{ns}-a'}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {spec.nodeName: '{ns}-a'}
    keep: [status.conditions]
    code: 200
    answer:
      status.conditions:
      - {type: PodScheduled, status: 'True', lastProbeTime: null, lastTransitionTime: '*'}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/api/v1/nodes/{ns}-b'}
- scene: a NoExecute taint drives out pods that do not tolerate it
  steps:
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', kubernetes.io/hostname: '{ns}-a', zone: '1'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: '{ns}-a'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: goes}
      spec:
        nodeName: '{ns}-a'
        containers:
        - {name: c, image: x}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: stays}
      spec:
        nodeName: '{ns}-a'
        tolerations:
        - {key: maintenance, operator: Exists}
        containers:
        - {name: c, image: x}
    keep: [status.phase]
    code: 201
    answer: {status.phase: Pending}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.0.key: scene, spec.taints.1: null}
    keep: [status.allocatable]
    code: 200
    answer:
      status.allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
  - PATCH: /api/v1/nodes/{ns}-a
    type: strategic
    body:
      spec:
        taints:
        - {key: maintenance, effect: NoExecute}
        - {key: scene, value: '{ns}', effect: NoSchedule}
    keep: [spec.taints.*.key]
    code: 200
    answer:
      spec.taints.*.key: [maintenance, scene]
  - GET: /api/v1/namespaces/{ns}/pods/goes
    until: {metadata.deletionTimestamp: '*'}
    keep: [status.conditions.*.type, status.conditions.*.reason]
    code: 200
    answer:
      status.conditions.*.type: [DisruptionTarget]
      status.conditions.*.reason: [DeletionByTaintManager]
  - GET: /api/v1/namespaces/{ns}/pods/stays
    until: {metadata.deletionTimestamp: null}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/api/v1/nodes/{ns}-b'}
- scene: a priority class gives a pod its priority
  steps:
  - POST: /apis/scheduling.k8s.io/v1/priorityclasses
    body:
      apiVersion: scheduling.k8s.io/v1
      kind: PriorityClass
      metadata: {name: '{ns}-high'}
      value: 1000
      preemptionPolicy: Never
    keep: [value]
    code: 201
    answer: {value: 1000}
  - GET: /apis/scheduling.k8s.io/v1/priorityclasses/{ns}-high
    hold: 0.3
    keep: [value]
    code: 200
    answer: {value: 1000}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        priorityClassName: '{ns}-high'
        containers:
        - {name: c, image: x}
    keep: [spec.priority, spec.preemptionPolicy]
    code: 201
    answer: {spec.priority: 1000, spec.preemptionPolicy: Never}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: b}
      spec:
        priorityClassName: system-node-critical
        containers:
        - {name: c, image: x}
    keep: [spec.priority, spec.preemptionPolicy]
    code: 201
    answer: {spec.priority: 2000001000, spec.preemptionPolicy: PreemptLowerPriority}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: c}
      spec:
        priorityClassName: '{ns}-high'
        priority: 5
        containers:
        - {name: c, image: x}
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: c}
      spec:
        priorityClassName: '{ns}-none'
        containers:
        - {name: c, image: x}
    code: 403
    reason: Forbidden
  after:
  - {DELETE: '/apis/scheduling.k8s.io/v1/priorityclasses/{ns}-high'}
- scene: a pod that does not preempt waits, whatever its priority
  steps:
  - POST: /apis/scheduling.k8s.io/v1/priorityclasses
    body:
      apiVersion: scheduling.k8s.io/v1
      kind: PriorityClass
      metadata: {name: '{ns}-calm'}
      value: 1000
      preemptionPolicy: Never
    keep: [preemptionPolicy]
    code: 201
    answer: {preemptionPolicy: Never}
  - POST: /api/v1/nodes
    body:
      apiVersion: v1
      kind: Node
      metadata:
        name: '{ns}-a'
        labels: {scene: '{ns}', kubernetes.io/hostname: '{ns}-a', zone: '1'}
      spec:
        taints:
        - {key: scene, value: '{ns}', effect: NoSchedule}
      status:
        capacity: {cpu: '2', memory: 4Gi, pods: '10'}
        allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
        conditions:
        - {type: Ready, status: 'True', reason: KubeletReady}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: '{ns}-a'}
  - GET: /api/v1/nodes/{ns}-a
    until: {spec.taints.0.key: scene, spec.taints.1: null}
    keep: [status.allocatable]
    code: 200
    answer:
      status.allocatable: {cpu: '2', memory: 4Gi, pods: '10'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: low}
      spec:
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - name: c
          image: x
          resources:
            requests: {cpu: 1500m}
    keep: [spec.priority]
    code: 201
    answer: {spec.priority: 0}
  - GET: /api/v1/namespaces/{ns}/pods/low
    until: {spec.nodeName: '{ns}-a'}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        priorityClassName: '{ns}-calm'
        nodeSelector: {scene: '{ns}'}
        tolerations:
        - {key: scene, operator: Exists}
        containers:
        - name: c
          image: x
          resources:
            requests: {cpu: '1'}
    keep: [spec.preemptionPolicy]
    code: 201
    answer: {spec.preemptionPolicy: Never}
  - GET: /api/v1/namespaces/{ns}/pods/a
    until: {status.conditions.0.reason: Unschedulable}
    keep: [status.phase, status.conditions.*.type, status.conditions.*.status, status.conditions.*.reason]
    code: 200
    answer:
      status.phase: Pending
      status.conditions.*.type: [PodScheduled]
      status.conditions.*.status: ['False']
      status.conditions.*.reason: [Unschedulable]
  - GET: /api/v1/namespaces/{ns}/pods/low
    hold: 0.5
    until: {metadata.deletionTimestamp: null}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods?gracePeriodSeconds=0'}
  - {DELETE: '/api/v1/nodes/{ns}-a'}
  - {DELETE: '/apis/scheduling.k8s.io/v1/priorityclasses/{ns}-calm'}
- scene: a pod without a node has an empty log, and a negative grace period is one second
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: a}
      spec:
        schedulerName: none
        terminationGracePeriodSeconds: -5
        containers:
        - {name: c, image: x}
    keep: [spec.terminationGracePeriodSeconds]
    code: 201
    answer: {spec.terminationGracePeriodSeconds: 1}
  - {GET: '/api/v1/namespaces/{ns}/pods/a/log', keep: [], code: 204}
