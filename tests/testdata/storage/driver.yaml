# driver.py on every node. A test fills in the words between at signs.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: disks.test}
spec:
  podInfoOnMount: true
  volumeLifecycleModes: [Persistent, Ephemeral]
  tokenRequests: [{audience: vault}]
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: disks}
provisioner: disks.test
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: disks, namespace: kube-system}
spec:
  selector: {matchLabels: {app: disks}}
  template:
    metadata: {labels: {app: disks}}
    spec:
      tolerations: [{operator: Exists}]
      containers:
      - name: driver
        image: host
        command: ["@python@", "@here@/driver.py", $(NODE), "@kubelet@", "@store@"]
        env: [{name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
        securityContext: {privileged: true}
        volumeMounts:
        - {name: kubelet, mountPath: "@kubelet@", mountPropagation: Bidirectional}
        - {name: store, mountPath: "@store@"}
      volumes:
      - {name: kubelet, hostPath: {path: "@kubelet@"}}
      - {name: store, hostPath: {path: "@store@"}}
