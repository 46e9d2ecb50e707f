# Objects in the form that k3s gives them. They were written after the manifests of k3s and the source
# of rancher/local-path-provisioner, and not recorded from a cluster. STORAGE stands for
# /var/lib/rancher/k3s/storage.
items:
- {apiVersion: v1, kind: Node, metadata: {name: gone, finalizers: [wrangler.cattle.io/node]}}
- {apiVersion: v1, kind: Namespace, metadata: {name: default}, spec: {finalizers: [kubernetes]}}
- {apiVersion: v1, kind: Namespace, metadata: {name: blog}, spec: {finalizers: [kubernetes]}}
- {apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: blog, uid: u1}}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: kube-root-ca.crt, namespace: blog}, data: {ca.crt: old}}
- {apiVersion: v1, kind: Secret, metadata: {name: k3s-serving, namespace: kube-system}}
- {apiVersion: traefik.io/v1alpha1, kind: Middleware, metadata: {name: login, namespace: blog}}
- apiVersion: apiregistration.k8s.io/v1
  kind: APIService
  metadata:
    name: v1beta1.metrics.k8s.io
    annotations:
      objectset.rio.cattle.io/owner-name: metrics-apiservice
      objectset.rio.cattle.io/owner-namespace: kube-system
- apiVersion: storage.k8s.io/v1
  kind: StorageClass
  metadata:
    name: local-path
    annotations:
      defaultVolumeType: local
      objectset.rio.cattle.io/owner-name: local-storage
      objectset.rio.cattle.io/owner-namespace: kube-system
      storageclass.kubernetes.io/is-default-class: "true"
  provisioner: rancher.io/local-path
  reclaimPolicy: Delete
  volumeBindingMode: WaitForFirstConsumer
- apiVersion: networking.k8s.io/v1
  kind: IngressClass
  metadata:
    name: traefik
    annotations:
      ingressclass.kubernetes.io/is-default-class: "true"
      meta.helm.sh/release-name: traefik
      meta.helm.sh/release-namespace: kube-system
  spec: {controller: traefik.io/ingress-controller}
- apiVersion: v1
  kind: PersistentVolume
  metadata:
    name: pvc-u2
    finalizers: [kubernetes.io/pv-protection]
    annotations: {pv.kubernetes.io/provisioned-by: rancher.io/local-path}
  spec:
    accessModes: [ReadWriteOnce]
    capacity: {storage: 1Gi}
    claimRef: {kind: PersistentVolumeClaim, namespace: blog, name: data-web-0, uid: u2, resourceVersion: "811"}
    local: {path: STORAGE/pvc-u2_blog_data-web-0}
    nodeAffinity:
      required:
        nodeSelectorTerms:
        - matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [NODE]}]
    persistentVolumeReclaimPolicy: Delete
    storageClassName: local-path
    volumeMode: Filesystem
  status: {phase: Bound}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: data-web-0
    namespace: blog
    uid: u2
    resourceVersion: "830"
    finalizers: [kubernetes.io/pvc-protection]
    ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: web, uid: u3, controller: true}]
    annotations:
      pv.kubernetes.io/bind-completed: "yes"
      pv.kubernetes.io/bound-by-controller: "yes"
      volume.kubernetes.io/selected-node: NODE
      volume.kubernetes.io/storage-provisioner: rancher.io/local-path
  spec:
    accessModes: [ReadWriteOnce]
    resources: {requests: {storage: 1Gi}}
    storageClassName: local-path
    volumeName: pvc-u2
  status: {phase: Bound}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: web, namespace: blog, uid: u3, generation: 4}
  spec:
    selector: {matchLabels: {app: web}}
    template:
      metadata: {creationTimestamp: null, labels: {app: web}}
      spec:
        terminationGracePeriodSeconds: 1
        containers:
        - name: web
          image: host
          command: [busybox, httpd, -f, -p, "8080", -h, /data]
          volumeMounts: [{name: data, mountPath: /data}]
    volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {creationTimestamp: null, name: data}
      spec: {accessModes: [ReadWriteOnce], storageClassName: local-path, resources: {requests: {storage: 1Gi}}}
      status: {phase: Pending}
- apiVersion: v1
  kind: Pod
  metadata:
    name: web-0
    namespace: blog
    ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: web, uid: u3, controller: true}]
- {apiVersion: batch/v1, kind: Job, metadata: {name: reset, namespace: blog}, status: {succeeded: 1}}
- apiVersion: v1
  kind: Service
  metadata: {name: web, namespace: blog, finalizers: [service.kubernetes.io/load-balancer-cleanup]}
  spec:
    type: LoadBalancer
    clusterIP: 10.43.7.7
    clusterIPs: [10.43.7.7]
    ipFamilies: [IPv4]
    ipFamilyPolicy: SingleStack
    selector: {app: web}
    ports: [{port: 8080, nodePort: 31080}]
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata:
    name: web
    namespace: blog
    annotations: {traefik.ingress.kubernetes.io/router.entrypoints: "web,websecure"}
  spec:
    ingressClassName: traefik
    rules:
    - host: blog.test
      http:
        paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 8080}}}}]
  status: {loadBalancer: {ingress: [{ip: 192.0.2.5}]}}
