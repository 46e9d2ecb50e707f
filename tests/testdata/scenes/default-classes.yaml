- scene: of two default classes the newer one is used
  steps:
  - POST: /apis/storage.k8s.io/v1/storageclasses
    body:
      apiVersion: storage.k8s.io/v1
      kind: StorageClass
      metadata:
        name: '{ns}-a'
        annotations: {storageclass.kubernetes.io/is-default-class: 'true'}
      provisioner: csi.example.com
    keep: [kind]
    code: 201
    answer: {kind: StorageClass}
  - POST: /apis/storage.k8s.io/v1/storageclasses
    body:
      apiVersion: storage.k8s.io/v1
      kind: StorageClass
      metadata:
        name: '{ns}-b'
        annotations: {storageclass.kubernetes.io/is-default-class: 'true'}
      provisioner: csi.example.com
    hold: 1.1
    keep: [kind]
    code: 201
    answer: {kind: StorageClass}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims?dryRun=All
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
    until: {spec.storageClassName: '{ns}-b'}
    keep: [spec.storageClassName]
    code: 201
    answer: {spec.storageClassName: '{ns}-b'}
  - DELETE: /apis/storage.k8s.io/v1/storageclasses/{ns}-b
    keep: [kind]
    code: 200
    answer: {kind: StorageClass}
  - POST: /api/v1/namespaces/{ns}/persistentvolumeclaims?dryRun=All
    body:
      apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
    until: {spec.storageClassName: '{ns}-a'}
    keep: [spec.storageClassName]
    code: 201
    answer: {spec.storageClassName: '{ns}-a'}
  after:
  - {DELETE: '/apis/storage.k8s.io/v1/storageclasses/{ns}-a'}
  - {DELETE: '/apis/storage.k8s.io/v1/storageclasses/{ns}-b'}
