- scene: a claim binds to a volume of its class and both say so
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 2Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
    keep: [spec.persistentVolumeReclaimPolicy, spec.volumeMode, status.phase]
    code: 201
    answer: {spec.persistentVolumeReclaimPolicy: Retain, spec.volumeMode: Filesystem, status.phase: Pending}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [status.phase, metadata.finalizers]
    code: 200
    answer:
      status.phase: Available
      metadata.finalizers: [kubernetes.io/pv-protection]
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [spec, status, metadata.finalizers]
    code: 201
    answer:
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
        storageClassName: '{ns}'
        volumeMode: Filesystem
      status: {phase: Pending}
      metadata.finalizers: [kubernetes.io/pvc-protection]
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec, status, metadata.annotations, metadata.finalizers]
    code: 200
    answer:
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
        volumeName: '{ns}-a'
        storageClassName: '{ns}'
        volumeMode: Filesystem
      status:
        phase: Bound
        accessModes: [ReadWriteOnce]
        capacity: {storage: 2Gi}
      metadata.annotations: {pv.kubernetes.io/bind-completed: 'yes', pv.kubernetes.io/bound-by-controller: 'yes'}
      metadata.finalizers: [kubernetes.io/pvc-protection]
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Bound}
    keep: [spec.claimRef.apiVersion, spec.claimRef.kind, spec.claimRef.namespace, spec.claimRef.name, metadata.annotations, metadata.finalizers]
    code: 200
    answer:
      spec.claimRef.apiVersion: v1
      spec.claimRef.kind: PersistentVolumeClaim
      spec.claimRef.namespace: '{ns}'
      spec.claimRef.name: data
      metadata.annotations: {pv.kubernetes.io/bound-by-controller: 'yes'}
      metadata.finalizers: [kubernetes.io/pv-protection]
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: a claim that asks for an access mode no volume has stays pending
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce, ReadOnlyMany]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce, ReadWriteMany]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {spec.volumeName: null}
    hold: 1
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - GET: /api/v1/persistentvolumes/{ns}-a
    keep: [status.phase]
    code: 200
    answer: {status.phase: Available}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: less}
      spec:
        accessModes: [ReadOnlyMany]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/less
    until: {status.phase: Bound}
    keep: [status.accessModes]
    code: 200
    answer:
      status.accessModes: [ReadWriteOnce, ReadOnlyMany]
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: a claim whose class does not exist stays pending with a warning
  steps:
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}-missing'
        resources:
          requests: {storage: 1Gi}
    keep: [spec.storageClassName]
    code: 201
    answer: {spec.storageClassName: '{ns}-missing'}
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=involvedObject.name=data,reason=ProvisioningFailed
    until: {items.0.reason: ProvisioningFailed}
    keep: [items.0.type, items.0.involvedObject.kind]
    code: 200
    answer: {items.0.type: Warning, items.0.involvedObject.kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    keep: [status]
    code: 200
    answer:
      status: {phase: Pending}
- scene: a claim with a selector takes the volume with these labels though a smaller one would fit
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata:
        name: '{ns}-a'
        labels: {speed: slow}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata:
        name: '{ns}-b'
        labels: {speed: fast}
      spec:
        capacity: {storage: 4Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-b'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-b
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
        selector:
          matchExpressions:
          - key: speed
            operator: In
            values: [fast, faster]
    keep: [spec.selector]
    code: 201
    answer:
      spec.selector:
        matchExpressions:
        - key: speed
          operator: In
          values: [fast, faster]
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-b'}
  - GET: /api/v1/persistentvolumes/{ns}-a
    keep: [status.phase]
    code: 200
    answer: {status.phase: Available}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
  - {DELETE: '/api/v1/persistentvolumes/{ns}-b'}
- scene: a claim that names a volume too small for it is not bound
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 2Gi}
        volumeName: '{ns}-a'
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=involvedObject.name=data,reason=VolumeMismatch
    until: {items.0.reason: VolumeMismatch}
    keep: [items.0.type, items.0.involvedObject.kind]
    code: 200
    answer: {items.0.type: Warning, items.0.involvedObject.kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - GET: /api/v1/persistentvolumes/{ns}-a
    keep: [status.phase]
    code: 200
    answer: {status.phase: Available}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: a volume reserved for one claim is not given to another
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
        claimRef: {namespace: '{ns}', name: data}
    keep: [spec.claimRef]
    code: 201
    answer:
      spec.claimRef: {namespace: '{ns}', name: data}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: other}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/other
    hold: 1
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Bound, metadata.annotations: null}
    keep: [spec.claimRef.name]
    code: 200
    answer: {spec.claimRef.name: data}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: a volume reserved for a claim in another namespace leaves a claim of the same name pending
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
        claimRef: {namespace: '{ns}-other', name: data}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
        volumeName: '{ns}-a'
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=involvedObject.name=data,reason=FailedBinding
    until: {items.0.reason: FailedBinding}
    keep: [items.0.type, items.0.involvedObject.kind]
    code: 200
    answer: {items.0.type: Warning, items.0.involvedObject.kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: two claims do not share one volume
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: second}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/second
    hold: 1
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: the old class annotation of volumes and claims still counts
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata:
        name: '{ns}-a'
        annotations: {volume.beta.kubernetes.io/storage-class: '{ns}-old'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: ''
        hostPath: {path: '/srv/{ns}-a'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        annotations: {volume.beta.kubernetes.io/storage-class: '{ns}-old'}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
    keep: [metadata.annotations]
    code: 201
    answer:
      metadata.annotations: {volume.beta.kubernetes.io/storage-class: '{ns}-old'}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {spec.storageClassName: null}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Bound}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: a retained volume is released when its claim goes and is free again without its claimRef
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - DELETE: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Released}
    keep: [spec.claimRef.name, spec.persistentVolumeReclaimPolicy]
    code: 200
    answer: {spec.claimRef.name: data, spec.persistentVolumeReclaimPolicy: Retain}
  - PATCH: /api/v1/persistentvolumes/{ns}-a
    body:
      spec: {claimRef: null}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Available}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: next}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/next
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: a released volume whose claimRef loses its uid waits for the next claim of that name
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - DELETE: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Released}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - PATCH: /api/v1/persistentvolumes/{ns}-a
    body:
      spec:
        claimRef: {uid: null, resourceVersion: null}
    keep: [spec.claimRef]
    code: 200
    answer:
      spec.claimRef: {kind: PersistentVolumeClaim, namespace: '{ns}', name: data, apiVersion: v1}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: the reclaim policy of a bound volume may be changed to keep the data
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata:
        name: '{ns}-a'
        annotations: {pv.kubernetes.io/provisioned-by: csi.example.com}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        csi: {driver: csi.example.com, volumeHandle: 'vol-{ns}'}
        persistentVolumeReclaimPolicy: Delete
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - PATCH: /api/v1/persistentvolumes/{ns}-a
    body:
      spec: {persistentVolumeReclaimPolicy: Retain}
    keep: [spec.persistentVolumeReclaimPolicy, status.phase]
    code: 200
    answer: {spec.persistentVolumeReclaimPolicy: Retain, status.phase: Bound}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: a claim that a pod uses is deleted only when the pod is gone
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeName: '{ns}-node'
        tolerations:
        - {operator: Exists}
        containers:
        - {name: main, image: app}
        volumes:
        - name: data
          persistentVolumeClaim: {claimName: data}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - DELETE: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    keep: [metadata.deletionGracePeriodSeconds]
    code: 200
    answer: {metadata.deletionGracePeriodSeconds: 0}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {metadata.deletionTimestamp: '*'}
    hold: 1
    keep: [metadata.finalizers, status.phase]
    code: 200
    answer:
      metadata.finalizers: [kubernetes.io/pvc-protection]
      status.phase: Bound
  - DELETE: /api/v1/namespaces/{ns}/pods/web
    keep: [kind]
    code: 200
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {code: 404}
    code: 404
    reason: NotFound
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: a volume that is bound is deleted only when its claim is gone
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - DELETE: /api/v1/persistentvolumes/{ns}-a
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {metadata.deletionTimestamp: '*'}
    hold: 1
    keep: [metadata.finalizers, status.phase]
    code: 200
    answer:
      metadata.finalizers: [kubernetes.io/pv-protection]
      status.phase: Bound
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    keep: [status.phase]
    code: 200
    answer: {status.phase: Bound}
  - DELETE: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {code: 404}
    code: 404
    reason: NotFound
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: of a bound claim only labels and a larger size may be changed
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    body:
      metadata:
        labels: {tier: db}
    keep: [metadata.labels]
    code: 200
    answer:
      metadata.labels: {tier: db}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    body:
      spec:
        accessModes: [ReadWriteMany]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    body:
      spec: {volumeName: '{ns}-b'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    body:
      spec: {storageClassName: '{ns}-b'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    body:
      spec: {volumeMode: Block}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec}
    - {reason: FieldValueInvalid, field: volumeMode}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    body:
      spec:
        resources:
          requests: {storage: 500Mi}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.resources.requests.storage}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: a bound claim may be applied again as first written, but not replaced by that
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data?fieldManager=team
    type: apply
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolumeClaim}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data?fieldManager=team
    type: apply
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels: {tier: db}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [metadata.labels, spec.volumeName]
    code: 200
    answer:
      metadata.labels: {tier: db}
      spec.volumeName: '{ns}-a'
  - PUT: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec}
  - PUT: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
        volumeName: '{ns}-a'
    keep: [spec.volumeName, status.phase]
    code: 200
    answer: {spec.volumeName: '{ns}-a', status.phase: Bound}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: a bound claim may grow when its class allows it, and the driver reports the new size
  steps:
  - POST: /apis/storage.k8s.io/v1/storageclasses
    body:
      apiVersion: storage.k8s.io/v1
      kind: StorageClass
      metadata: {name: '{ns}'}
      provisioner: csi.example.com
      allowVolumeExpansion: true
    keep: [allowVolumeExpansion]
    code: 201
    answer: {allowVolumeExpansion: true}
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        csi: {driver: csi.example.com, volumeHandle: 'vol-{ns}'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    body:
      spec:
        resources:
          requests: {storage: 5Gi}
    keep: [spec.resources, status.capacity]
    code: 200
    answer:
      spec.resources:
        requests: {storage: 5Gi}
      status.capacity: {storage: 1Gi}
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=involvedObject.name=data,reason=ExternalExpanding
    until: {items.0.reason: ExternalExpanding}
    keep: [items.0.type, items.0.involvedObject.kind]
    code: 200
    answer: {items.0.type: Normal, items.0.involvedObject.kind: PersistentVolumeClaim}
  - PATCH: /api/v1/persistentvolumes/{ns}-a
    body:
      spec:
        capacity: {storage: 5Gi}
    keep: [spec.capacity]
    code: 200
    answer:
      spec.capacity: {storage: 5Gi}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data/status
    body:
      status:
        capacity: {storage: 5Gi}
        conditions:
        - {type: FileSystemResizePending, status: 'True'}
    keep: [spec.resources, status]
    code: 200
    answer:
      spec.resources:
        requests: {storage: 5Gi}
      status:
        phase: Bound
        accessModes: [ReadWriteOnce]
        capacity: {storage: 5Gi}
        conditions:
        - {type: FileSystemResizePending, status: 'True', lastProbeTime: null, lastTransitionTime: null}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
  - {DELETE: '/apis/storage.k8s.io/v1/storageclasses/{ns}'}
- scene: a claim may not grow when its class does not allow it
  steps:
  - POST: /apis/storage.k8s.io/v1/storageclasses
    body:
      apiVersion: storage.k8s.io/v1
      kind: StorageClass
      metadata: {name: '{ns}'}
      provisioner: csi.example.com
    keep: [kind]
    code: 201
    answer: {kind: StorageClass}
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        csi: {driver: csi.example.com, volumeHandle: 'vol-{ns}'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    body:
      spec:
        resources:
          requests: {storage: 5Gi}
    code: 403
    reason: Forbidden
  - PATCH: /apis/storage.k8s.io/v1/storageclasses/{ns}
    body: {allowVolumeExpansion: true}
    keep: [allowVolumeExpansion]
    code: 200
    answer: {allowVolumeExpansion: true}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    body:
      spec:
        resources:
          requests: {storage: 5Gi}
    until: {spec.resources.requests.storage: 5Gi}
    keep: [spec.resources]
    code: 200
    answer:
      spec.resources:
        requests: {storage: 5Gi}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
  - {DELETE: '/apis/storage.k8s.io/v1/storageclasses/{ns}'}
- scene: a claim without a class may not grow, nor one that is pending
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: ''
        hostPath: {path: '/srv/{ns}-a'}
        claimRef: {namespace: '{ns}', name: data}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: ''
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    body:
      spec:
        resources:
          requests: {storage: 5Gi}
    code: 403
    reason: Forbidden
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: waiting}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - PATCH: /api/v1/namespaces/{ns}/persistentvolumeclaims/waiting
    body:
      spec:
        resources:
          requests: {storage: 5Gi}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: a storage class keeps its provisioner, parameters, reclaim policy and binding mode
  steps:
  - POST: /apis/storage.k8s.io/v1/storageclasses
    body:
      apiVersion: storage.k8s.io/v1
      kind: StorageClass
      metadata: {name: '{ns}'}
      provisioner: csi.example.com
      parameters: {type: ssd}
    keep: [kind]
    code: 201
    answer: {kind: StorageClass}
  - PATCH: /apis/storage.k8s.io/v1/storageclasses/{ns}
    body:
      parameters: {type: disk}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: parameters}
  - PATCH: /apis/storage.k8s.io/v1/storageclasses/{ns}
    body: {provisioner: other.example.com}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: provisioner}
  - PATCH: /apis/storage.k8s.io/v1/storageclasses/{ns}
    body: {reclaimPolicy: Retain}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: reclaimPolicy}
  - PATCH: /apis/storage.k8s.io/v1/storageclasses/{ns}
    body: {volumeBindingMode: WaitForFirstConsumer}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: volumeBindingMode}
  - PATCH: /apis/storage.k8s.io/v1/storageclasses/{ns}
    body:
      allowVolumeExpansion: true
      mountOptions: [ro]
    keep: [allowVolumeExpansion, mountOptions]
    code: 200
    answer:
      allowVolumeExpansion: true
      mountOptions: [ro]
  after:
  - {DELETE: '/apis/storage.k8s.io/v1/storageclasses/{ns}'}
- scene: a claim that names no class gets the default one, a claim for no class does not
  steps:
  - POST: /apis/storage.k8s.io/v1/storageclasses
    body:
      apiVersion: storage.k8s.io/v1
      kind: StorageClass
      metadata:
        name: '{ns}'
        annotations: {storageclass.kubernetes.io/is-default-class: 'true'}
      provisioner: csi.example.com
    keep: [metadata.annotations]
    code: 201
    answer:
      metadata.annotations: {storageclass.kubernetes.io/is-default-class: 'true'}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims?dryRun=All
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
    until: {spec.storageClassName: '{ns}'}
    keep: [spec.storageClassName]
    code: 201
    answer: {spec.storageClassName: '{ns}'}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
    keep: [spec.storageClassName]
    code: 201
    answer: {spec.storageClassName: '{ns}'}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: none}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: ''
        resources:
          requests: {storage: 1Gi}
    keep: [spec.storageClassName]
    code: 201
    answer: {spec.storageClassName: ''}
  after:
  - {DELETE: '/apis/storage.k8s.io/v1/storageclasses/{ns}'}
- scene: a claim asks the provisioner of its class and binds to the volume that it makes
  steps:
  - POST: /apis/storage.k8s.io/v1/storageclasses
    body:
      apiVersion: storage.k8s.io/v1
      kind: StorageClass
      metadata: {name: '{ns}'}
      provisioner: csi.example.com
    keep: [kind]
    code: 201
    answer: {kind: StorageClass}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    save: {uid: metadata.uid}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {metadata.annotations.volume\.kubernetes\.io/storage-provisioner: '*'}
    keep: [metadata.annotations, status.phase]
    code: 200
    answer:
      metadata.annotations: {volume.beta.kubernetes.io/storage-provisioner: csi.example.com, volume.kubernetes.io/storage-provisioner: csi.example.com}
      status.phase: Pending
  - GET: /api/v1/namespaces/{ns}/events?fieldSelector=involvedObject.name=data,reason=ExternalProvisioning
    until: {items.0.reason: ExternalProvisioning}
    keep: [items.0.type, items.0.involvedObject.kind]
    code: 200
    answer: {items.0.type: Normal, items.0.involvedObject.kind: PersistentVolumeClaim}
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata:
        name: '{ns}-a'
        annotations: {pv.kubernetes.io/provisioned-by: csi.example.com}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        csi: {driver: csi.example.com, volumeHandle: 'vol-{ns}'}
        persistentVolumeReclaimPolicy: Delete
        claimRef: {apiVersion: v1, kind: PersistentVolumeClaim, namespace: '{ns}', name: data, uid: '{uid}'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName, metadata.annotations]
    code: 200
    answer:
      spec.volumeName: '{ns}-a'
      metadata.annotations: {pv.kubernetes.io/bind-completed: 'yes', pv.kubernetes.io/bound-by-controller: 'yes', volume.beta.kubernetes.io/storage-provisioner: csi.example.com, volume.kubernetes.io/storage-provisioner: csi.example.com}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
  - {DELETE: '/apis/storage.k8s.io/v1/storageclasses/{ns}'}
- scene: a late-binding class tells its provisioner the node, and the pod waits for the volume
  steps:
  - POST: /apis/storage.k8s.io/v1/storageclasses
    body:
      apiVersion: storage.k8s.io/v1
      kind: StorageClass
      metadata: {name: '{ns}'}
      provisioner: csi.example.com
      volumeBindingMode: WaitForFirstConsumer
    keep: [kind]
    code: 201
    answer: {kind: StorageClass}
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
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    save: {uid: metadata.uid}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - {name: main, image: app}
        volumes:
        - name: data
          persistentVolumeClaim: {claimName: data}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {metadata.annotations.volume\.kubernetes\.io/selected-node: '{ns}-node', metadata.annotations.volume\.kubernetes\.io/storage-provisioner: '*'}
    keep: [metadata.annotations, status.phase]
    code: 200
    answer:
      metadata.annotations: {volume.beta.kubernetes.io/storage-provisioner: csi.example.com, volume.kubernetes.io/selected-node: '{ns}-node', volume.kubernetes.io/storage-provisioner: csi.example.com}
      status.phase: Pending
  - GET: /api/v1/namespaces/{ns}/pods/web
    until: {spec.nodeName: null}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        csi: {driver: csi.example.com, volumeHandle: 'vol-{ns}'}
        nodeAffinity:
          required:
            nodeSelectorTerms:
            - matchExpressions:
              - key: kubernetes.io/hostname
                operator: In
                values: ['{ns}-node']
        claimRef: {apiVersion: v1, kind: PersistentVolumeClaim, namespace: '{ns}', name: data, uid: '{uid}'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - GET: /api/v1/namespaces/{ns}/pods/web
    until: {spec.nodeName: '{ns}-node'}
    keep: [spec.nodeName]
    code: 200
    answer: {spec.nodeName: '{ns}-node'}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods/web'}
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
  - {DELETE: '/apis/storage.k8s.io/v1/storageclasses/{ns}'}
  - {DELETE: '/api/v1/nodes/{ns}-node'}
- scene: a pod whose claim does not exist yet is scheduled when the claim is bound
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
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: '/srv/{ns}-a'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - {name: main, image: app}
        volumes:
        - name: data
          persistentVolumeClaim: {claimName: data}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods/web
    until: {status.conditions.0.reason: Unschedulable}
    keep: [status.phase, status.conditions.*.type, status.conditions.*.status]
    code: 200
    answer:
      status.phase: Pending
      status.conditions.*.type: [PodScheduled]
      status.conditions.*.status: ['False']
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/pods/web
    until: {spec.nodeName: '{ns}-node'}
    keep: [spec.nodeName, status.conditions.*.status]
    code: 200
    answer:
      spec.nodeName: '{ns}-node'
      status.conditions.*.status: ['True']
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods/web'}
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
  - {DELETE: '/api/v1/nodes/{ns}-node'}
- scene: a claim for one pod alone keeps a second pod waiting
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
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOncePod]
        storageClassName: '{ns}'
        csi: {driver: csi.example.com, volumeHandle: 'vol-{ns}'}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolume}
  - GET: /api/v1/persistentvolumes/{ns}-a
    until: {status.phase: Available}
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolume}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOncePod]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    until: {status.phase: Bound}
    keep: [spec.volumeName]
    code: 200
    answer: {spec.volumeName: '{ns}-a'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - {name: main, image: app}
        volumes:
        - name: data
          persistentVolumeClaim: {claimName: data}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods/web
    until: {spec.nodeName: '{ns}-node'}
    keep: [kind]
    code: 200
    answer: {kind: Pod}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: second}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - {name: main, image: app}
        volumes:
        - name: data
          persistentVolumeClaim: {claimName: data}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods/second
    until: {status.conditions.0.reason: Unschedulable}
    keep: [status.phase]
    code: 200
    answer: {status.phase: Pending}
  - DELETE: /api/v1/namespaces/{ns}/pods/web
    keep: [kind]
    code: 200
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/pods/second
    until: {spec.nodeName: '{ns}-node'}
    keep: [spec.nodeName]
    code: 200
    answer: {spec.nodeName: '{ns}-node'}
  after:
  - {DELETE: '/api/v1/namespaces/{ns}/pods/second'}
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
  - {DELETE: '/api/v1/nodes/{ns}-node'}
- scene: a claim of somebody else is not taken for an ephemeral one
  steps:
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: web-scratch}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: PersistentVolumeClaim}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - {name: main, image: app}
        volumes:
        - name: scratch
          ephemeral:
            volumeClaimTemplate:
              spec:
                accessModes: [ReadWriteOnce]
                storageClassName: '{ns}'
                resources:
                  requests: {storage: 1Gi}
    keep: [kind]
    code: 201
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/web-scratch
    until: {metadata.ownerReferences: null}
    hold: 0.5
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: web-scratch}
  - DELETE: /api/v1/namespaces/{ns}/pods/web
    keep: [kind]
    code: 200
    answer: {kind: Pod}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/web-scratch
    hold: 1
    keep: [metadata.name]
    code: 200
    answer: {metadata.name: web-scratch}
- scene: the two fields for the source of a claim are kept alike
  steps:
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
        dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: backup}
    keep: [spec.dataSource, spec.dataSourceRef]
    code: 201
    answer:
      spec.dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: backup}
      spec.dataSourceRef: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: backup}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: clone}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
        dataSourceRef: {kind: PersistentVolumeClaim, name: data}
    keep: [spec.dataSource, spec.dataSourceRef]
    code: 201
    answer:
      spec.dataSource: {apiGroup: null, kind: PersistentVolumeClaim, name: data}
      spec.dataSourceRef: {apiGroup: null, kind: PersistentVolumeClaim, name: data}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: custom}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
        dataSourceRef: {apiGroup: example.com, kind: Image, name: disk}
    keep: [spec.dataSource, spec.dataSourceRef]
    code: 201
    answer:
      spec.dataSource: {apiGroup: example.com, kind: Image, name: disk}
      spec.dataSourceRef: {apiGroup: example.com, kind: Image, name: disk}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: two}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
        dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: backup}
        dataSourceRef: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: other}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: core}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
        dataSourceRef: {kind: ConfigMap, name: disk}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.dataSource}
    - {reason: FieldValueInvalid, field: spec.dataSourceRef}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: ignored}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
        dataSource: {apiGroup: example.com, kind: Image, name: disk}
    keep: [metadata.name]
    code: 201
    answer: {metadata.name: ignored}
  - GET: /api/v1/namespaces/{ns}/persistentvolumeclaims/ignored
    until: {spec.dataSource: null, spec.dataSourceRef: null}
    keep: [spec.accessModes]
    code: 200
    answer:
      spec.accessModes: [ReadWriteOnce]
- scene: a volume needs a size, access modes and exactly one source
  steps:
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        hostPath: {path: /srv}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec.accessModes}
    - {reason: FieldValueRequired, field: spec.capacity}
    - {reason: FieldValueNotSupported, field: spec.capacity}
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec}
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: /srv}
        csi: {driver: csi.example.com, volumeHandle: 'vol-{ns}'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: spec.csi}
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        hostPath: {path: /srv/../etc}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.hostPath.path}
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        local: {path: /srv/disk}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec.nodeAffinity}
  - POST: /api/v1/persistentvolumes
    body:
      apiVersion: v1
      kind: PersistentVolume
      metadata: {name: '{ns}-a'}
      spec:
        capacity: {storage: 1Gi}
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        csi: {driver: csi.example.com}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: spec.csi.volumeHandle}
  after:
  - {DELETE: '/api/v1/persistentvolumes/{ns}-a'}
- scene: a CSI driver is attached, gets no pod information and serves persistent volumes by default
  steps:
  - POST: /apis/storage.k8s.io/v1/csidrivers
    body:
      apiVersion: storage.k8s.io/v1
      kind: CSIDriver
      metadata: {name: '{ns}.example.com'}
      spec: {}
    code: 201
    answer:
      kind: CSIDriver
      apiVersion: storage.k8s.io/v1
      metadata: {name: '{ns}.example.com', uid: '*', resourceVersion: '*', creationTimestamp: '*'}
      spec:
        attachRequired: true
        podInfoOnMount: false
        volumeLifecycleModes: [Persistent]
        storageCapacity: false
        fsGroupPolicy: ReadWriteOnceWithFSType
        requiresRepublish: false
        seLinuxMount: false
  - PATCH: /apis/storage.k8s.io/v1/csidrivers/{ns}.example.com
    body:
      spec: {attachRequired: false}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.attachedRequired}
  - PATCH: /apis/storage.k8s.io/v1/csidrivers/{ns}.example.com
    body:
      spec: {podInfoOnMount: true, storageCapacity: true, requiresRepublish: true}
    keep: [spec]
    code: 200
    answer:
      spec:
        attachRequired: true
        podInfoOnMount: true
        volumeLifecycleModes: [Persistent]
        storageCapacity: true
        fsGroupPolicy: ReadWriteOnceWithFSType
        requiresRepublish: true
        seLinuxMount: false
  - POST: /apis/storage.k8s.io/v1/csidrivers
    body:
      apiVersion: storage.k8s.io/v1
      kind: CSIDriver
      metadata: {name: '{ns}-b.example.com'}
      spec:
        volumeLifecycleModes: [Sometimes]
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotSupported, field: spec.volumeLifecycleModes}
  - POST: /apis/storage.k8s.io/v1/csidrivers
    body:
      apiVersion: storage.k8s.io/v1
      kind: CSIDriver
      metadata: {name: '{ns}-b.example.com'}
      spec:
        tokenRequests:
        - {audience: a}
        - {audience: a}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueDuplicate, field: 'spec.tokenRequests[1].audience'}
  after:
  - {DELETE: '/apis/storage.k8s.io/v1/csidrivers/{ns}.example.com'}
  - {DELETE: '/apis/storage.k8s.io/v1/csidrivers/{ns}-b.example.com'}
- scene: a CSI node lists its drivers, and the name a driver gave the node stays
  steps:
  - POST: /apis/storage.k8s.io/v1/csinodes
    body:
      apiVersion: storage.k8s.io/v1
      kind: CSINode
      metadata: {name: '{ns}-node'}
      spec:
        drivers:
        - name: a.example.com
          nodeID: n1
          topologyKeys: [zone]
          allocatable: {count: 8}
    keep: [spec]
    code: 201
    answer:
      spec:
        drivers:
        - name: a.example.com
          nodeID: n1
          topologyKeys: [zone]
          allocatable: {count: 8}
  - PATCH: /apis/storage.k8s.io/v1/csinodes/{ns}-node
    type: strategic
    body:
      spec:
        drivers:
        - {name: b.example.com, nodeID: n1, topologyKeys: null}
    keep: [spec]
    code: 200
    answer:
      spec:
        drivers:
        - {name: b.example.com, nodeID: n1, topologyKeys: null}
        - name: a.example.com
          nodeID: n1
          topologyKeys: [zone]
          allocatable: {count: 8}
  - PATCH: /apis/storage.k8s.io/v1/csinodes/{ns}-node
    type: strategic
    body:
      spec:
        drivers:
        - {name: a.example.com, nodeID: n2}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: spec.drivers}
  - PATCH: /apis/storage.k8s.io/v1/csinodes/{ns}-node
    type: strategic
    body:
      spec:
        drivers:
        - {name: a.example.com, $patch: delete}
    keep: [spec.drivers.*.name]
    code: 200
    answer:
      spec.drivers.*.name: [b.example.com]
  after:
  - {DELETE: '/apis/storage.k8s.io/v1/csinodes/{ns}-node'}
- scene: a volume attributes class keeps its parameters and stays while a claim wants it
  steps:
  - POST: /apis/storage.k8s.io/v1/volumeattributesclasses
    body:
      apiVersion: storage.k8s.io/v1
      kind: VolumeAttributesClass
      metadata: {name: '{ns}'}
      driverName: csi.example.com
      parameters: {iops: '3000'}
    keep: [driverName, parameters]
    code: 201
    answer:
      driverName: csi.example.com
      parameters: {iops: '3000'}
  - PATCH: /apis/storage.k8s.io/v1/volumeattributesclasses/{ns}
    body:
      parameters: {iops: '9000'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: parameters}
  - GET: /apis/storage.k8s.io/v1/volumeattributesclasses/{ns}
    until: {metadata.finalizers: '*'}
    keep: [metadata.finalizers]
    code: 200
    answer:
      metadata.finalizers: [kubernetes.io/vac-protection]
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: '{ns}'
        resources:
          requests: {storage: 1Gi}
        volumeAttributesClassName: '{ns}'
    keep: [spec.volumeAttributesClassName]
    code: 201
    answer: {spec.volumeAttributesClassName: '{ns}'}
  - DELETE: /apis/storage.k8s.io/v1/volumeattributesclasses/{ns}
    keep: [kind]
    code: 200
    answer: {kind: VolumeAttributesClass}
  - GET: /apis/storage.k8s.io/v1/volumeattributesclasses/{ns}
    until: {metadata.deletionTimestamp: '*'}
    hold: 1
    keep: [metadata.finalizers]
    code: 200
    answer:
      metadata.finalizers: [kubernetes.io/vac-protection]
  - DELETE: /api/v1/namespaces/{ns}/persistentvolumeclaims/data
    keep: [kind]
    code: 200
    answer: {kind: PersistentVolumeClaim}
  - GET: /apis/storage.k8s.io/v1/volumeattributesclasses/{ns}
    until: {code: 404}
    code: 404
    reason: NotFound
  after:
  - {DELETE: '/apis/storage.k8s.io/v1/volumeattributesclasses/{ns}'}
- scene: a storage capacity belongs to one class and place, only its numbers change
  steps:
  - POST: /apis/storage.k8s.io/v1/namespaces/{ns}/csistoragecapacities
    body:
      apiVersion: storage.k8s.io/v1
      kind: CSIStorageCapacity
      metadata: {name: north}
      storageClassName: '{ns}'
      capacity: 10Gi
      maximumVolumeSize: 2Gi
      nodeTopology:
        matchLabels: {zone: north}
    code: 201
    answer:
      kind: CSIStorageCapacity
      apiVersion: storage.k8s.io/v1
      metadata: {name: north, namespace: '{ns}', uid: '*', resourceVersion: '*', creationTimestamp: '*'}
      nodeTopology:
        matchLabels: {zone: north}
      storageClassName: '{ns}'
      capacity: 10Gi
      maximumVolumeSize: 2Gi
  - PATCH: /apis/storage.k8s.io/v1/namespaces/{ns}/csistoragecapacities/north
    body: {capacity: 4Gi}
    keep: [capacity, maximumVolumeSize]
    code: 200
    answer: {capacity: 4Gi, maximumVolumeSize: 2Gi}
  - PATCH: /apis/storage.k8s.io/v1/namespaces/{ns}/csistoragecapacities/north
    body: {storageClassName: other}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: storageClassName}
  - PATCH: /apis/storage.k8s.io/v1/namespaces/{ns}/csistoragecapacities/north
    body:
      nodeTopology:
        matchLabels: {zone: south}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: nodeTopology}
  - POST: /apis/storage.k8s.io/v1/namespaces/{ns}/csistoragecapacities
    body:
      apiVersion: storage.k8s.io/v1
      kind: CSIStorageCapacity
      metadata: {name: south}
      capacity: 10Gi
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: storageClassName}
  - POST: /apis/storage.k8s.io/v1/namespaces/{ns}/csistoragecapacities
    body:
      apiVersion: storage.k8s.io/v1
      kind: CSIStorageCapacity
      metadata: {name: south}
      storageClassName: '{ns}'
      capacity: '-1'
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: capacity}
- scene: volumes of a pod get file modes, kinds and life times by default
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - {name: main, image: app}
        volumes:
        - {name: nothing}
        - name: empty
          emptyDir: {}
        - name: memory
          emptyDir: {medium: Memory, sizeLimit: 64Mi}
        - name: config
          configMap: {name: c}
        - name: secret
          secret: {secretName: s, optional: true}
        - name: down
          downwardAPI:
            items:
            - path: labels
              fieldRef: {fieldPath: metadata.labels}
        - name: host
          hostPath: {path: /srv}
        - name: all
          projected:
            sources:
            - serviceAccountToken: {path: token}
            - configMap:
                name: c
                items:
                - {key: a, path: b/a}
            - downwardAPI:
                items:
                - path: cpu
                  resourceFieldRef: {containerName: main, resource: limits.cpu}
        - name: disk
          iscsi: {targetPortal: '192.0.2.1:3260', iqn: 'iqn.2001-04.com.example:disk', lun: 0}
        schedulingGates:
        - {name: example.com/wait}
    keep: [spec.volumes]
    code: 201
    answer:
      spec.volumes:
      - name: nothing
        emptyDir: {}
      - name: empty
        emptyDir: {}
      - name: memory
        emptyDir: {medium: Memory, sizeLimit: 64Mi}
      - name: config
        configMap: {name: c, defaultMode: 420}
      - name: secret
        secret: {secretName: s, defaultMode: 420, optional: true}
      - name: down
        downwardAPI:
          items:
          - path: labels
            fieldRef: {apiVersion: v1, fieldPath: metadata.labels}
          defaultMode: 420
      - name: host
        hostPath: {path: /srv, type: ''}
      - name: all
        projected:
          sources:
          - serviceAccountToken: {expirationSeconds: 3600, path: token}
          - configMap:
              name: c
              items:
              - {key: a, path: b/a}
          - downwardAPI:
              items:
              - path: cpu
                resourceFieldRef: {containerName: main, resource: limits.cpu, divisor: '0'}
          defaultMode: 420
      - name: disk
        iscsi: {targetPortal: '192.0.2.1:3260', iqn: 'iqn.2001-04.com.example:disk', lun: 0, iscsiInterface: default}
- scene: a container mounts only volumes that the pod has, each at a place of its own
  steps:
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - name: main
          image: app
          volumeMounts:
          - {name: b, mountPath: /b}
        volumes:
        - name: a
          emptyDir: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueNotFound, field: 'spec.containers[0].volumeMounts[0].name'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - name: main
          image: app
          volumeMounts:
          - {name: a, mountPath: /a}
          - {name: a, mountPath: /a}
        volumes:
        - name: a
          emptyDir: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].volumeMounts[1].mountPath'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - name: main
          image: app
          volumeMounts:
          - {name: a}
        volumes:
        - name: a
          emptyDir: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueRequired, field: 'spec.containers[0].volumeMounts[0].mountPath'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - name: main
          image: app
          volumeMounts:
          - {name: a, mountPath: /a, subPath: ../up}
        volumes:
        - name: a
          emptyDir: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].volumeMounts.subPath'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - name: main
          image: app
          volumeMounts:
          - {name: a, mountPath: /a, subPath: x, subPathExpr: $(X)}
        volumes:
        - name: a
          emptyDir: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].volumeMounts[0].subPathExpr'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - name: main
          image: app
          volumeMounts:
          - {name: a, mountPath: /a, mountPropagation: Bidirectional}
        volumes:
        - name: a
          emptyDir: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: 'spec.containers[0].volumeMounts.mountPropagation'}
  - POST: /api/v1/namespaces/{ns}/pods
    body:
      apiVersion: v1
      kind: Pod
      metadata: {name: web}
      spec:
        automountServiceAccountToken: false
        terminationGracePeriodSeconds: 0
        nodeSelector: {kubernetes.io/hostname: '{ns}-node'}
        tolerations:
        - {operator: Exists}
        containers:
        - name: main
          image: app
          volumeMounts: []
          volumeDevices:
          - {name: a, devicePath: /dev/a}
        volumes:
        - name: a
          emptyDir: {}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueInvalid, field: 'spec.containers[0].volumeDevices[0].name'}
- scene: an immutable config map keeps its data and stays immutable
  steps:
  - POST: /api/v1/namespaces/{ns}/configmaps
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata: {name: settings}
      data: {a: '1'}
      immutable: true
    keep: [immutable, data]
    code: 201
    answer:
      immutable: true
      data: {a: '1'}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/settings
    body:
      data: {a: '2'}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: data}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/settings
    body:
      binaryData: {b: Mg==}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: binaryData}
  - PATCH: /api/v1/namespaces/{ns}/configmaps/settings
    body: {immutable: null}
    code: 422
    reason: Invalid
    causes:
    - {reason: FieldValueForbidden, field: immutable}
  - PUT: /api/v1/namespaces/{ns}/configmaps/settings
    body:
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: settings
        annotations: {seen: 'yes'}
      data: {a: '1'}
      immutable: true
    keep: [metadata.annotations, data]
    code: 200
    answer:
      metadata.annotations: {seen: 'yes'}
      data: {a: '1'}
