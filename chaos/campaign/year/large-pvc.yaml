apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: large, annotations: {backup.pontoon/enabled: "false"}}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: "$SIZE"}}}
---
apiVersion: v1
kind: Pod
metadata: {name: large}
spec:
  nodeSelector: {kubernetes.io/hostname: "$NODE"}
  terminationGracePeriodSeconds: 1
  volumes: [{name: data, persistentVolumeClaim: {claimName: large}}]
  containers:
    - {name: idle, image: host, command: [/bin/sleep, infinity], volumeMounts: [{name: data, mountPath: /data}]}
