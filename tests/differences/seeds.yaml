# Valid objects of the built-in kinds. compare.py changes each field, and adds each field that is missing.
# No field has its zero value, because servers do not store those. `vary` limits the changes to some parts.
- apiVersion: v1
  kind: ConfigMap
  metadata:
    name: plain
    labels: {app: web}
    annotations: {example.com/note: text}
    finalizers: [example.com/hold]
    ownerReferences: [{apiVersion: example.com/v1, kind: Owner, name: o, uid: u, controller: true}]
  data: {key: value}
  binaryData: {bytes: YQ==}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: fixed}, immutable: true, data: {key: value}, vary: [immutable, data, binaryData]}
- {apiVersion: v1, kind: Secret, metadata: {name: plain}, type: Opaque, data: {key: YQ==}}
- {apiVersion: v1, kind: Secret, metadata: {name: tls}, type: kubernetes.io/tls, data: {tls.crt: YQ==, tls.key: YQ==}, vary: [data]}
- {apiVersion: v1, kind: Secret, metadata: {name: login}, type: kubernetes.io/dockerconfigjson, data: {.dockerconfigjson: e30=}, vary: [data]}
- {apiVersion: v1, kind: Secret, metadata: {name: basic}, type: kubernetes.io/basic-auth, data: {username: YQ==}, vary: [data]}
- {apiVersion: v1, kind: Secret, metadata: {name: ssh}, type: kubernetes.io/ssh-auth, data: {ssh-privatekey: YQ==}, vary: [data]}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: robot}, secrets: [{name: plain}], imagePullSecrets: [{name: login}]}
- apiVersion: v1
  kind: Namespace
  metadata: {name: team}
  spec: {finalizers: [example.com/hold, kubernetes]}
  status: {phase: Active, conditions: [{type: Checked, status: "True"}]}

- apiVersion: v1
  kind: Pod
  metadata: {name: plain}
  spec:
    <<: &idle {schedulerName: none, automountServiceAccountToken: false}
    containers: &containers [{name: main, image: app}]
  status:
    phase: Running
    qosClass: BestEffort
    podIP: 10.1.0.2
    podIPs: [{ip: 10.1.0.2}]
    hostIP: 10.0.0.2
    hostIPs: [{ip: 10.0.0.2}]
    conditions: [{type: Ready, status: "True"}]
    containerStatuses: [{name: main, image: app, imageID: id, ready: true, restartCount: 1, state: {running: {startedAt: "2021-01-01T00:00:00Z"}}}]
- apiVersion: v1
  kind: Pod
  metadata: {name: ended}
  vary: [status.phase, status.containerStatuses, status.initContainerStatuses]
  spec: {<<: *idle, restartPolicy: Never, initContainers: [{name: first, image: app}], containers: *containers}
  status:
    phase: Failed
    qosClass: BestEffort
    initContainerStatuses: [{name: first, image: app, imageID: id, ready: true, restartCount: 1, state: {terminated: {exitCode: 1}}}]
    containerStatuses: [{name: main, image: app, imageID: id, ready: true, restartCount: 1, state: {terminated: {exitCode: 1}}}]
- apiVersion: v1
  kind: Pod
  metadata: {name: settings}
  vary: [spec.containers.0.env, spec.containers.0.envFrom, spec.containers.0.ports, spec.containers.0.resources, spec.containers.0.resizePolicy]
  spec:
    <<: *idle
    containers:
    - name: main
      image: app
      ports: [{name: http, containerPort: 8080, hostPort: 8080, protocol: TCP}]
      resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {cpu: "1", memory: 64Mi, example.com/gpu: "1", hugepages-2Mi: 2Mi}}
      resizePolicy: [{resourceName: cpu, restartPolicy: NotRequired}]
      envFrom: [{prefix: A_, configMapRef: {name: plain}}, {secretRef: {name: plain}}]
      env:
      - {name: A, value: text}
      - {name: B, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}}
      - {name: C, valueFrom: {resourceFieldRef: {resource: limits.cpu, divisor: 1m}}}
      - {name: D, valueFrom: {configMapKeyRef: {name: plain, key: key}}}
      - {name: E, valueFrom: {secretKeyRef: {name: plain, key: key}}}
- apiVersion: v1
  kind: Pod
  metadata: {name: probes}
  vary: [spec.containers.0.livenessProbe, spec.containers.0.readinessProbe, spec.containers.0.startupProbe, spec.containers.0.lifecycle, spec.initContainers]
  spec:
    <<: *idle
    initContainers:
    - {name: first, image: app}
    - {name: sidecar, image: app, restartPolicy: Always, readinessProbe: {exec: {command: [check]}}}
    containers:
    - name: main
      image: app
      livenessProbe: {httpGet: {path: /, port: 80, httpHeaders: [{name: Accept, value: text}]}}
      readinessProbe: {tcpSocket: {port: http}}
      startupProbe: {grpc: {port: 81}}
      lifecycle: {postStart: {exec: {command: [start]}}, preStop: {sleep: {seconds: 5}}}
- apiVersion: v1
  kind: Pod
  metadata: {name: security}
  vary: [spec.securityContext, spec.containers.0.securityContext, spec.dnsConfig, spec.dnsPolicy, spec.hostAliases, spec.os, spec.readinessGates]
  spec:
    <<: *idle
    os: {name: linux}
    dnsPolicy: None
    dnsConfig: {nameservers: [10.0.0.1], searches: [example.com], options: [{name: ndots, value: "1"}]}
    hostAliases: [{ip: 10.0.0.1, hostnames: [db]}]
    readinessGates: [{conditionType: example.com/gate}]
    securityContext:
      runAsUser: 1000
      sysctls: [{name: net.ipv4.ip_local_port_range, value: 1024 65535}]
      seccompProfile: {type: Localhost, localhostProfile: profile.json}
      appArmorProfile: {type: Localhost, localhostProfile: profile}
    containers:
    - name: main
      image: app
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: {add: [NET_ADMIN], drop: [ALL]}
        seccompProfile: {type: RuntimeDefault}
        seLinuxOptions: {level: s0}
- apiVersion: v1
  kind: Pod
  metadata: {name: placement}
  vary: [spec.affinity, spec.tolerations.0, spec.topologySpreadConstraints, spec.nodeSelector, spec.schedulingGates, spec.nodeName, spec.activeDeadlineSeconds]
  spec:
    <<: *idle
    containers: *containers
    activeDeadlineSeconds: 100
    nodeSelector: {disk: ssd}
    schedulingGates: [{name: example.com/gate}]
    tolerations: [{key: dedicated, operator: Equal, value: web, effect: NoExecute, tolerationSeconds: 60}]
    topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: &selector {matchLabels: {app: web}}}]
    affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms:
          - matchExpressions: &expressions [{key: zone, operator: In, values: [a]}]
            matchFields: [{key: metadata.name, operator: In, values: [n1]}]
        preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, preference: {matchExpressions: [{key: cores, operator: Gt, values: ["1"]}]}}]
      podAffinity:
        requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone, labelSelector: {matchExpressions: *expressions}}]
      podAntiAffinity:
        preferredDuringSchedulingIgnoredDuringExecution: [{weight: 1, podAffinityTerm: {topologyKey: zone, labelSelector: *selector}}]
- apiVersion: v1
  kind: Pod
  metadata: {name: mounts}
  vary: [spec.volumes, spec.containers.0.volumeMounts, spec.containers.0.volumeDevices]
  spec:
    <<: *idle
    containers: [{name: main, image: app, volumeMounts: [{name: scratch, mountPath: /tmp, subPath: part}], volumeDevices: [{name: data, devicePath: /dev/data}]}]
    volumes:
    - {name: scratch, emptyDir: {sizeLimit: 1Gi}}
    - {name: data, persistentVolumeClaim: {claimName: data}}
- apiVersion: v1
  kind: Pod
  metadata: {name: volumes}
  vary:
  - spec.volumes.0.hostPath
  - spec.volumes.1.configMap
  - spec.volumes.2.secret
  - spec.volumes.3.downwardAPI
  - spec.volumes.4.projected
  - spec.volumes.5.nfs
  - spec.volumes.6.csi
  - spec.volumes.7.ephemeral
  - spec.volumes.8.image
  spec:
    <<: *idle
    containers: *containers
    volumes:
    - {name: a, hostPath: {path: /var/log, type: Directory}}
    - {name: b, configMap: {name: plain, items: &items [{key: key, path: file, mode: 256}]}}
    - {name: c, secret: {secretName: plain}}
    - {name: d, downwardAPI: {items: [{path: name, fieldRef: {fieldPath: metadata.name}}, {path: cpu, resourceFieldRef: {containerName: main, resource: limits.cpu}}]}}
    - {name: e, projected: {sources: [{secret: {name: plain, items: *items}}, {serviceAccountToken: {path: token, expirationSeconds: 600}}]}}
    - {name: f, nfs: {server: files, path: /export}}
    - {name: g, csi: {driver: disk.example.com, nodePublishSecretRef: {name: plain}}}
    - {name: h, ephemeral: {volumeClaimTemplate: {metadata: {labels: {app: web}}, spec: &claim {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}}}
    - {name: i, image: {reference: data}}
- apiVersion: v1
  kind: Pod
  metadata:
    name: annotated
    annotations:
      container.apparmor.security.beta.kubernetes.io/main: localhost/profile
      container.seccomp.security.alpha.kubernetes.io/main: runtime/default
      seccomp.security.alpha.kubernetes.io/pod: localhost/profile.json
      controller.kubernetes.io/pod-deletion-cost: "5"
  vary: [metadata.annotations, spec.securityContext.seccompProfile, status.containerStatuses.0.user, status.containerStatuses.0.allocatedResourcesStatus]
  spec:
    <<: *idle
    securityContext: {seccompProfile: {type: Localhost, localhostProfile: profile.json}}
    containers: [{name: main, image: app, resources: {limits: {example.com/gpu: "1"}}}]
  status:
    qosClass: BestEffort
    containerStatuses: [{name: main, image: app, imageID: id, ready: true, restartCount: 1, user: {linux: {uid: 1, gid: 1}}, allocatedResourcesStatus: [{name: example.com/gpu, resources: [{resourceID: a, health: Healthy}]}]}]
- apiVersion: v1
  kind: PodTemplate
  metadata: {name: web}
  vary: [metadata, template.metadata, template.spec.restartPolicy, template.spec.ephemeralContainers, template.spec.containers.0.image]
  template: &template {metadata: {labels: {app: web}}, spec: {<<: *idle, containers: *containers}}

- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web}
  vary: [metadata, status, spec.replicas, spec.selector, spec.strategy, spec.paused, spec.minReadySeconds, spec.progressDeadlineSeconds, spec.revisionHistoryLimit, spec.template.metadata, spec.template.spec.restartPolicy, spec.template.spec.activeDeadlineSeconds]
  spec: {replicas: 1, selector: *selector, template: *template, strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 1, maxUnavailable: 25%}}}
  status: {replicas: 2, readyReplicas: 1, conditions: &conditions [{type: Checked, status: "True"}]}
- apiVersion: apps/v1
  kind: ReplicaSet
  metadata: {name: set}
  vary: [metadata, status, spec.replicas, spec.selector, spec.minReadySeconds, spec.template.metadata.labels, spec.template.spec.restartPolicy, spec.template.spec.activeDeadlineSeconds]
  spec: {replicas: 1, selector: *selector, template: *template}
  status: {replicas: 2, readyReplicas: 1}
- apiVersion: v1
  kind: ReplicationController
  metadata: {name: old}
  vary: [metadata, status, spec.replicas, spec.selector, spec.minReadySeconds, spec.template.metadata.labels, spec.template.spec.restartPolicy, spec.template.spec.activeDeadlineSeconds]
  spec: {replicas: 1, selector: {app: web}, template: *template}
  status: {replicas: 2, readyReplicas: 1}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: db}
  vary: [metadata, status, spec.replicas, spec.selector, spec.serviceName, spec.updateStrategy, spec.podManagementPolicy, spec.minReadySeconds, spec.ordinals, spec.revisionHistoryLimit, spec.persistentVolumeClaimRetentionPolicy, spec.volumeClaimTemplates, spec.template.metadata.labels, spec.template.spec.restartPolicy, spec.template.spec.activeDeadlineSeconds]
  spec:
    replicas: 1
    serviceName: db
    selector: *selector
    template: *template
    ordinals: {start: 1}
    updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 1}}
    persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Retain}
    volumeClaimTemplates: [{metadata: {name: data}, spec: *claim}]
  status: {replicas: 2, readyReplicas: 1}
- apiVersion: apps/v1
  kind: DaemonSet
  metadata: {name: agent}
  vary: [metadata, status, spec.selector, spec.updateStrategy, spec.minReadySeconds, spec.revisionHistoryLimit, spec.template.metadata.labels, spec.template.spec.restartPolicy, spec.template.spec.activeDeadlineSeconds]
  spec: {selector: *selector, template: *template, updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}}
  status: {currentNumberScheduled: 1, desiredNumberScheduled: 1, numberMisscheduled: 1, numberReady: 1}
- {apiVersion: apps/v1, kind: ControllerRevision, metadata: {name: first}, revision: 1, data: {spec: {a: b}}}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: once}
  vary: &job [metadata, status, spec.activeDeadlineSeconds, spec.backoffLimit, spec.backoffLimitPerIndex, spec.completionMode, spec.completions, spec.managedBy, spec.manualSelector, spec.maxFailedIndexes, spec.parallelism, spec.podFailurePolicy, spec.podReplacementPolicy, spec.selector, spec.successPolicy, spec.suspend, spec.ttlSecondsAfterFinished, spec.template.spec.restartPolicy, spec.template.spec.nodeSelector]
  spec: {managedBy: example.com/other, template: &once {spec: {restartPolicy: Never, containers: *containers}}}
  status: {startTime: "2021-01-01T00:00:00Z", active: 1, ready: 1, failed: 1, conditions: *conditions, uncountedTerminatedPods: {succeeded: [u1], failed: [u2]}}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: indexed}
  vary: *job
  spec:
    managedBy: example.com/other
    template: *once
    completionMode: Indexed
    completions: 5
    parallelism: 5
    backoffLimitPerIndex: 1
    maxFailedIndexes: 2
    successPolicy: {rules: [{succeededIndexes: 0-2, succeededCount: 2}]}
    podFailurePolicy:
      rules:
      - {action: FailIndex, onExitCodes: {containerName: main, operator: In, values: [1, 2]}}
      - {action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}
  status:
    startTime: "2021-01-01T00:00:00Z"
    completionTime: "2021-01-02T00:00:00Z"
    succeeded: 2
    completedIndexes: 0-1
    conditions: [{type: SuccessCriteriaMet, status: "True"}, {type: Complete, status: "True"}]
- apiVersion: batch/v1
  kind: CronJob
  metadata: {name: nightly}
  vary: [metadata, status, spec.schedule, spec.timeZone, spec.suspend, spec.concurrencyPolicy, spec.startingDeadlineSeconds, spec.failedJobsHistoryLimit, spec.successfulJobsHistoryLimit, spec.jobTemplate.metadata, spec.jobTemplate.spec.selector, spec.jobTemplate.spec.manualSelector, spec.jobTemplate.spec.completionMode, spec.jobTemplate.spec.template.spec.restartPolicy]
  spec: {schedule: 0 3 1 1 *, jobTemplate: {spec: {template: *once}}}
  status: {lastScheduleTime: "2090-01-01T00:00:00Z"}
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata: {name: web}
  spec:
    scaleTargetRef: &target {apiVersion: apps/v1, kind: Deployment, name: missing}
    minReplicas: 1
    maxReplicas: 5
    behavior: {scaleDown: {stabilizationWindowSeconds: 60, selectPolicy: Min, policies: [{type: Pods, value: 1, periodSeconds: 60}]}}
    metrics:
    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 80}}}
    - {type: ContainerResource, containerResource: {name: cpu, container: main, target: &average {type: AverageValue, averageValue: "1"}}}
    - {type: Pods, pods: {metric: {name: requests}, target: *average}}
    - {type: Object, object: {describedObject: *target, metric: {name: requests}, target: {type: Value, value: "1"}}}
    - {type: External, external: {metric: {name: queue}, target: *average}}
  status: {currentReplicas: 1, desiredReplicas: 1}
- {apiVersion: autoscaling/v1, kind: HorizontalPodAutoscaler, metadata: {name: old}, spec: {scaleTargetRef: *target, maxReplicas: 5}, vary: [spec]}
- apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata: {name: web}
  spec: {minAvailable: 1, selector: {matchExpressions: *expressions}}
  status: {currentHealthy: 1, desiredHealthy: 1, disruptionsAllowed: 1, expectedPods: 1, conditions: &standard [{type: Checked, status: "True", reason: Seen, message: text, lastTransitionTime: "2021-01-01T00:00:00Z"}]}

- apiVersion: v1
  kind: Service
  metadata: {name: web}
  spec:
    selector: {app: web}
    ports: [{name: http, port: 80, targetPort: http}, {name: dns, port: 53, protocol: UDP}]
    sessionAffinity: ClientIP
    sessionAffinityConfig: {clientIP: {timeoutSeconds: 60}}
  status: {conditions: *standard}
- apiVersion: v1
  kind: Service
  metadata: {name: outer}
  vary: [spec, status]
  spec: {type: LoadBalancer, loadBalancerClass: example.com/other, externalTrafficPolicy: Local, loadBalancerSourceRanges: [10.0.0.0/8], ports: [{port: 8080, nodePort: 30080}]}
  status: {loadBalancer: {ingress: [{ip: 192.0.2.7, ipMode: VIP, ports: [{port: 8080, protocol: TCP}]}]}}
- {apiVersion: v1, kind: Service, metadata: {name: headless}, spec: {clusterIP: None, selector: {app: web}}, vary: [spec]}
- {apiVersion: v1, kind: Service, metadata: {name: alias}, spec: {type: ExternalName, externalName: example.com}, vary: [spec]}
- apiVersion: v1
  kind: Endpoints
  metadata: {name: outside}
  subsets: [{addresses: [{ip: 192.0.2.1, hostname: a}], notReadyAddresses: [{ip: 192.0.2.2}], ports: [{name: http, port: 80}]}]
- apiVersion: discovery.k8s.io/v1
  kind: EndpointSlice
  metadata: {name: outside}
  addressType: IPv4
  ports: [{name: http, port: 80}]
  endpoints: [{addresses: [192.0.2.1], hints: {forZones: [{name: a}], forNodes: [{name: n1}]}}]
- {apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: named}, addressType: FQDN, endpoints: [{addresses: [example.com]}], vary: [endpoints.0.addresses]}
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {name: web}
  spec:
    ingressClassName: other
    defaultBackend: {resource: {apiGroup: example.com, kind: Bucket, name: files}}
    tls: [{hosts: [example.com], secretName: tls}]
    rules: [{host: example.com, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]
  status: {loadBalancer: {ingress: [{ip: 192.0.2.7, ports: [{port: 80, protocol: TCP}]}]}}
- {apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: other}, spec: {controller: example.com/other, parameters: {apiGroup: example.com, kind: Settings, name: s, scope: Namespace, namespace: team}}}
- apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  metadata: {name: web}
  spec:
    podSelector: *selector
    policyTypes: [Ingress, Egress]
    ingress: [{from: [{namespaceSelector: *selector}], ports: [{port: http}]}]
    egress: [{to: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.0.0/16]}}], ports: [{port: 80, endPort: 90, protocol: TCP}]}]
- {apiVersion: networking.k8s.io/v1, kind: ServiceCIDR, metadata: {name: more}, spec: {cidrs: [10.200.0.0/24]}}
- {apiVersion: networking.k8s.io/v1, kind: IPAddress, metadata: {name: 10.201.0.1}, spec: {parentRef: {group: example.com, resource: holders, namespace: team, name: h}}}

- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: data}
  spec:
    <<: *claim
    storageClassName: missing
    selector: *selector
    dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: last}
  status: {phase: Pending, capacity: {storage: 1Gi}, allocatedResources: {storage: 1Gi}, allocatedResourceStatuses: {storage: NodeResizePending}}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: disk}
  spec:
    capacity: &capacity {storage: 1Gi}
    accessModes: [ReadWriteOnce]
    csi: {driver: disk.example.com, volumeHandle: h, nodeStageSecretRef: {name: plain, namespace: team}}
  status: {phase: Available}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: local}
  vary: [spec.local, spec.nodeAffinity, spec.persistentVolumeReclaimPolicy]
  spec: {capacity: *capacity, accessModes: [ReadWriteOnce], local: {path: /mnt/a}, nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: *expressions}]}}}
- {apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: disk}, provisioner: disk.example.com, parameters: {type: ssd}, allowedTopologies: [{matchLabelExpressions: [{key: zone, values: [a]}]}]}
- {apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, metadata: {name: fast}, driverName: disk.example.com, parameters: {iops: "1"}}
- {apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: {name: disk.example.com}, spec: {attachRequired: true, tokenRequests: [{audience: a, expirationSeconds: 600}]}}
- {apiVersion: storage.k8s.io/v1, kind: CSIStorageCapacity, metadata: {name: room}, storageClassName: disk, capacity: 1Gi, nodeTopology: *selector}
- apiVersion: storage.k8s.io/v1
  kind: VolumeAttachment
  metadata: {name: attached}
  spec: {attacher: disk.example.com, nodeName: n1, source: {persistentVolumeName: disk}}
  status: {attached: true, attachError: {message: text}}

- apiVersion: v1
  kind: Node
  metadata: {name: n1}
  spec: {podCIDR: 10.1.0.0/24, podCIDRs: [10.1.0.0/24], providerID: cloud://n1, taints: [{key: dedicated, value: web, effect: NoSchedule}]}
  status: {capacity: {cpu: "1", pods: "10"}, addresses: [{type: InternalIP, address: 10.0.0.2}], conditions: *conditions}
- {apiVersion: storage.k8s.io/v1, kind: CSINode, metadata: {name: n1}, spec: {drivers: [{name: disk.example.com, nodeID: n1, topologyKeys: [zone], allocatable: {count: 1}}]}}
- {apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: safe}, handler: safe, overhead: {podFixed: {cpu: 10m}}, scheduling: {nodeSelector: {safe: "yes"}, tolerations: [{key: safe, operator: Exists}]}}
- {apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: high}, value: 100}
- {apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {name: leader}, spec: {holderIdentity: a, leaseDurationSeconds: 10}}
- {apiVersion: v1, kind: Event, metadata: {name: old}, involvedObject: &pod {kind: Pod, namespace: seeds, name: plain}, reason: Seen, message: text, type: Normal}
- {apiVersion: events.k8s.io/v1, kind: Event, metadata: {name: new}, regarding: *pod, eventTime: "2090-01-01T00:00:00.000000Z", reportingController: example.com/c, reportingInstance: c1, action: Look, reason: Seen, type: Normal}

- apiVersion: certificates.k8s.io/v1
  kind: CertificateSigningRequest
  metadata: {name: client}
  spec:
    signerName: example.com/signer
    usages: [client auth]
    request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlHTE1EOENBUUF3RERFS01BZ0dBMVVFQXd3QllUQXFNQVVHQXl0bGNBTWhBSU53ZGZaaTViN1AyT0dsbndKUwpxZTJydjhHZTl4TjcreUtndURBejgwMDVvQUF3QlFZREsyVndBMEVBTFB2Y3pNaGY4TjNBNVN4ZFZGRUJ1OWpZClVaaFN4NGlBWk5ZUnZYMUVLS1lpbDE2bkdiREM0aEZYMXVHMFlJaDJHMXdRSURpRVZaMTZObmZ1elZ2cEN3PT0KLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg==
  status: {conditions: *conditions}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: reader}, rules: [{apiGroups: [apps], resources: [deployments], verbs: [get]}]}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: reader}, rules: [{nonResourceURLs: [/metrics], verbs: [get]}]}
- {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: sum}, aggregationRule: {clusterRoleSelectors: [*selector]}, vary: [aggregationRule]}
- apiVersion: rbac.authorization.k8s.io/v1
  kind: RoleBinding
  metadata: {name: readers}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: reader}
  subjects: &subjects [{kind: ServiceAccount, name: robot, namespace: seeds}, {kind: Group, name: ops}]
- {apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: readers}, roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: reader}, subjects: *subjects}
- apiVersion: flowcontrol.apiserver.k8s.io/v1
  kind: PriorityLevelConfiguration
  metadata: {name: batch}
  spec: {type: Limited, limited: {nominalConcurrencyShares: 5, limitResponse: {type: Queue, queuing: {queues: 8, handSize: 2, queueLengthLimit: 10}}}}
  status: {conditions: *conditions}
- apiVersion: flowcontrol.apiserver.k8s.io/v1
  kind: FlowSchema
  metadata: {name: batch}
  spec:
    priorityLevelConfiguration: {name: batch}
    distinguisherMethod: {type: ByUser}
    rules:
    - subjects: [{kind: ServiceAccount, serviceAccount: {namespace: team, name: robot}}]
      resourceRules: [{verbs: [get], apiGroups: [apps], resources: [deployments], namespaces: [team]}]
      nonResourceRules: [{verbs: [get], nonResourceURLs: [/metrics]}]
  status: {conditions: *conditions}
- apiVersion: apiregistration.k8s.io/v1
  kind: APIService
  metadata: {name: v1.extra.example.com}
  spec: {group: extra.example.com, version: v1, groupPriorityMinimum: 100, versionPriority: 10, service: {namespace: team, name: extra, port: 443}}
  status: {conditions: *conditions}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: widgets.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {plural: widgets, kind: Widget}
    versions:
    - name: v1
      served: true
      storage: true
      subresources: {scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size}}
      additionalPrinterColumns: [{name: Size, type: integer, jsonPath: .spec.size}]
      selectableFields: [{jsonPath: .spec.size}]
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              x-kubernetes-validations: [{rule: self.size > 0}]
              properties: {size: {type: integer}, tags: {type: array, items: {type: string}}}

# These act on later requests, so they come last.
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingWebhookConfiguration
  metadata: {name: check}
  webhooks:
  - name: check.example.com
    sideEffects: None
    admissionReviewVersions: [v1]
    clientConfig: {service: {namespace: team, name: hook, path: /check}}
    matchConditions: [{name: always, expression: "true"}]
    rules: &rules [{apiGroups: [other.example.com], apiVersions: [v1], resources: [gadgets], operations: [CREATE]}]
- apiVersion: admissionregistration.k8s.io/v1
  kind: MutatingWebhookConfiguration
  metadata: {name: change}
  webhooks: [{name: change.example.com, sideEffects: None, admissionReviewVersions: [v1], clientConfig: {url: "https://127.0.0.1:1/change"}, objectSelector: *selector}]
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata: {name: rule}
  spec:
    paramKind: {apiVersion: v1, kind: ConfigMap}
    matchConstraints: {resourceRules: *rules}
    variables: [{name: size, expression: "1"}]
    validations: [{expression: "true", message: text}]
    auditAnnotations: [{key: note, valueExpression: "'text'"}]
  status: {conditions: *standard, typeChecking: {expressionWarnings: [{fieldRef: spec, warning: text}]}}
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicyBinding
  metadata: {name: rule}
  spec: {policyName: rule, validationActions: [Deny], paramRef: {name: plain, parameterNotFoundAction: Deny}, matchResources: {namespaceSelector: *selector}}
- apiVersion: v1
  kind: LimitRange
  metadata: {name: bounds}
  spec: {limits: [{type: Container, min: {cpu: 10m}, defaultRequest: {cpu: 100m}, default: {cpu: 500m}, max: {cpu: "1"}, maxLimitRequestRatio: {cpu: "10"}}]}
- apiVersion: v1
  kind: ResourceQuota
  metadata: {name: share}
  spec: {hard: {pods: "100", cpu: "100"}, scopes: [NotTerminating], scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: In, values: [high]}]}}
  status: {hard: {pods: "100"}, used: {pods: "1"}}
- apiVersion: resource.k8s.io/v1
  kind: DeviceClass
  metadata: {name: gpu}
  spec:
    selectors: &of-devices [{cel: {expression: 'device.driver == "gpu.example.com"'}}]
    config: [{opaque: &opaque {driver: gpu.example.com, parameters: {mode: fast}}}]
    extendedResourceName: example.com/gpu
- apiVersion: resource.k8s.io/v1
  kind: ResourceSlice
  metadata: {name: local}
  spec:
    driver: gpu.example.com
    nodeName: one
    pool: {name: one, generation: 1, resourceSliceCount: 2}
    devices:
    - name: first
      attributes: {model: {string: a}, firmware: {version: 1.2.3-rc.1+b}}
      allowMultipleAllocations: true
      capacity:
        memory: {value: "80", requestPolicy: {default: "4", validRange: {min: "2", max: "40", step: "2"}}}
        cores: {value: "8", requestPolicy: {default: "1", validValues: ["1", "2"]}}
      taints: [{key: hot, value: very, effect: NoSchedule, timeAdded: "2026-01-01T00:00:00Z"}]
      bindingConditions: [Attached]
      bindingFailureConditions: [Failed]
- apiVersion: resource.k8s.io/v1
  kind: ResourceSlice
  metadata: {name: counters}
  spec:
    driver: gpu.example.com
    nodeSelector: {nodeSelectorTerms: [{matchExpressions: [{key: rack, operator: In, values: [a]}]}]}
    pool: {name: rack/a, generation: 1, resourceSliceCount: 2}
    sharedCounters: [{name: card, counters: {memory: {value: 8Gi}}}]
- apiVersion: resource.k8s.io/v1
  kind: ResourceClaim
  metadata: {name: cards}
  # Kubernetes 1.34 validates the immutable spec again in an update, and 1.36 does not. The template varies it.
  vary: [status]
  spec: &cards
    devices:
      requests:
      - {name: main, exactly: {deviceClassName: gpu, count: 2, selectors: *of-devices, tolerations: [{key: hot, value: very, effect: NoSchedule}]}}
      - {name: spare, firstAvailable: [{name: any, deviceClassName: gpu, allocationMode: All, capacity: {requests: {memory: "4"}}}]}
      constraints: [{requests: [main, spare/any], matchAttribute: gpu.example.com/model}]
      config: [{requests: [main], opaque: *opaque}]
  status:
    allocation:
      devices:
        results: [{request: main, driver: gpu.example.com, pool: two, device: first}]
        config: [{source: FromClaim, requests: [main], opaque: *opaque}]
      nodeSelector: {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [two]}]}]}
    reservedFor: [{apiGroup: example.com, resource: users, name: one, uid: u}]
    devices: [{driver: gpu.example.com, pool: two, device: first, data: {a: b}, networkData: {interfaceName: net1, ips: [10.9.8.7/24]}}]
- apiVersion: resource.k8s.io/v1
  kind: ResourceClaimTemplate
  metadata: {name: card}
  spec: {metadata: {labels: {app: web}}, spec: *cards}
