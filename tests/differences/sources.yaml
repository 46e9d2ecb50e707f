# Objects from which controllers make others, or whose status they write. Each has the label `source`,
# and hands it on. `change` is a merge patch. NAMESPACE is replaced. No pod runs.
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web}
  spec:
    selector: {matchLabels: {source: web}}
    template: {metadata: {labels: {source: web}}, spec: &pod {schedulerName: none, containers: [{name: main, image: app}]}}
  change: {metadata: {annotations: {example.com/release: two}}, spec: {replicas: 2}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: rolled}
  spec:
    selector: {matchLabels: {source: rolled}}
    template: {metadata: {labels: {source: rolled}}, spec: *pod}
  change: {spec: {template: {metadata: {labels: {version: two}}}}}
- apiVersion: apps/v1
  kind: ReplicaSet
  metadata: {name: set}
  spec:
    selector: {matchLabels: {source: set}}
    template: {metadata: {labels: {source: set}}, spec: *pod}
  change: {spec: {replicas: 2}}
- apiVersion: v1
  kind: ReplicationController
  metadata: {name: old}
  spec: {template: {metadata: {labels: {source: old}}, spec: *pod}}
  change: {spec: {replicas: 2}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: db}
  spec:
    podManagementPolicy: Parallel
    updateStrategy: {type: OnDelete}
    selector: {matchLabels: {source: db}}
    template: {metadata: {labels: {source: db}}, spec: *pod}
    volumeClaimTemplates: [{metadata: {name: data}, spec: &claim {storageClassName: none, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}]
  change: {spec: {replicas: 2, persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}, template: {metadata: {labels: {version: two}}}}}
- apiVersion: v1
  kind: Node
  metadata: {name: NAMESPACE, labels: {pool: NAMESPACE}}
  status: {conditions: [{type: Ready, status: "True"}]}
  change: {spec: {unschedulable: true}}
- apiVersion: apps/v1
  kind: DaemonSet
  metadata: {name: agent}
  spec:
    updateStrategy: {type: OnDelete}
    selector: {matchLabels: {source: agent}}
    template: {metadata: {labels: {source: agent}}, spec: {<<: *pod, nodeSelector: {pool: NAMESPACE}}}
  change: {spec: {template: {metadata: {labels: {version: two}}}}}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: once}
  spec: {completions: 2, template: {metadata: {labels: {source: once}}, spec: &ending {<<: *pod, restartPolicy: Never}}}
  change: {spec: {parallelism: 2}}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: suspended}
  spec: {template: {metadata: {labels: {source: suspended}}, spec: *ending}}
  change: {spec: {suspend: true}}
- apiVersion: batch/v1
  kind: CronJob
  metadata: {name: often}
  spec:
    schedule: "* * * * *"
    concurrencyPolicy: Forbid
    jobTemplate: {metadata: {labels: {source: often}}, spec: {template: {metadata: {labels: {source: often}}, spec: *ending}}}
  change: {spec: {suspend: true}}
- apiVersion: v1
  kind: Pod
  metadata: {name: member, labels: {app: member}}
  spec: {<<: *pod, nodeName: NAMESPACE, terminationGracePeriodSeconds: 0}
  status: {phase: Running, podIP: 192.0.2.9, conditions: [{type: Ready, status: "True"}]}
  change: {metadata: {labels: {role: primary}}}
- apiVersion: v1
  kind: Service
  metadata: {name: selecting}
  spec: {selector: {app: member}, ports: [{port: 80}]}
  change: {metadata: {labels: {tier: data}}}
- apiVersion: v1
  kind: Service
  metadata: {name: narrowed}
  spec: {clusterIP: None, selector: {app: member}}
  change: {spec: {selector: {role: replica}}}
- apiVersion: v1
  kind: Service
  metadata: {name: released}
  spec: {selector: {app: member}, ports: [{port: 80}]}
  change: {spec: {selector: null}}
- apiVersion: v1
  kind: Service
  metadata: {name: manual}
  spec: {ports: [{port: 80}]}
  change: {metadata: {labels: {tier: data}}}
- apiVersion: v1
  kind: Endpoints
  metadata: {name: manual, annotations: {leader: member}}
  subsets: [{addresses: [{ip: 192.0.2.9, targetRef: {kind: Pod, name: member}}], ports: [{port: 80}]}]
  change: {subsets: [{addresses: [{ip: 192.0.2.10, targetRef: {kind: Pod, name: member}}], ports: [{port: 80}]}]}
  stays: true
- apiVersion: v1
  kind: Endpoints
  metadata: {name: alone}
  change: {metadata: {annotations: {leader: member}}}
  stays: true
- apiVersion: v1
  kind: Pod
  metadata: {name: claiming}
  spec:
    <<: *pod
    volumes: [{name: scratch, ephemeral: {volumeClaimTemplate: {metadata: {labels: {source: claiming}}, spec: *claim}}}]
    resourceClaims: [{name: card, resourceClaimTemplateName: card}]
  change: {metadata: {labels: {version: two}}}
- apiVersion: resource.k8s.io/v1
  kind: ResourceClaimTemplate
  metadata: {name: card}
  spec: {metadata: {labels: {source: card}}, spec: {devices: {requests: [{name: one, exactly: {deviceClassName: none}}]}}}
  change: {metadata: {labels: {version: two}}}
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: NAMESPACE}
  spec: {storageClassName: NAMESPACE, accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, nfs: {server: files, path: /NAMESPACE}}
  change: {metadata: {labels: {version: two}}}
  stays: true
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: bound}
  spec: {<<: *claim, storageClassName: NAMESPACE}
  change: {metadata: {labels: {version: two}}}
- apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata: {name: budget}
  spec: {minAvailable: 1, selector: {matchLabels: {app: member}}}
  change: {spec: {minAvailable: 0}}
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata: {name: scaler}
  spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: none}}
  change: {spec: {maxReplicas: 4}}
- apiVersion: v1
  kind: ResourceQuota
  metadata: {name: share}
  spec: {hard: {configmaps: "9"}}
  change: {spec: {hard: {secrets: "9"}}}
- apiVersion: v1
  kind: ServiceAccount
  metadata: {name: robot}
  change: {imagePullSecrets: [{name: login}]}
- apiVersion: v1
  kind: Secret
  metadata: {name: token, annotations: {kubernetes.io/service-account.name: robot}}
  type: kubernetes.io/service-account-token
  change: {data: {token: null}}
  stays: true
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: kube-root-ca.crt}
  change: {data: {ca.crt: wrong}}
  stays: true
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: NAMESPACE}
  aggregationRule: {clusterRoleSelectors: [{matchLabels: {part-of: NAMESPACE}}]}
  change: {metadata: {labels: {version: two}}}
  stays: true
- apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: NAMESPACE-part, labels: {part-of: NAMESPACE}}
  rules: [{apiGroups: [""], resources: [pods], verbs: [get]}]
  change: {rules: [{apiGroups: [""], resources: [pods], verbs: [get, list]}]}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: NAMESPACE.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {kind: ANAMESPACE, plural: NAMESPACE}
    versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
  change: {spec: {names: {shortNames: [sNAMESPACE]}}}
- apiVersion: admissionregistration.k8s.io/v1
  kind: ValidatingAdmissionPolicy
  metadata: {name: NAMESPACE}
  spec:
    matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [podtemplates]}]}
    validations: [{expression: "true"}]
  change: {spec: {failurePolicy: Ignore}}
- apiVersion: flowcontrol.apiserver.k8s.io/v1
  kind: FlowSchema
  metadata: {name: NAMESPACE}
  spec: {priorityLevelConfiguration: {name: none}}
  change: {spec: {priorityLevelConfiguration: {name: global-default}}}
- apiVersion: apiregistration.k8s.io/v1
  kind: APIService
  metadata: {name: v1.NAMESPACE.example.com}
  spec: {group: NAMESPACE.example.com, version: v1, groupPriorityMinimum: 1, versionPriority: 1}
  change: {spec: {versionPriority: 2}}
