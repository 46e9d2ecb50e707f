# A Deployment with a claim behind an Ingress, and a CronJob in a namespace of its own.
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: data}
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
- apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web}
  spec:
    selector: {matchLabels: {app: web}}
    template:
      metadata: {labels: {app: web}}
      spec:
        terminationGracePeriodSeconds: 1
        volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
        containers:
        - name: main
          image: host
          command: [sh, -c, "echo noise; echo Hello | tee /data/index.html; exec busybox httpd -f -p 8080 -h /data"]
          volumeMounts: [{name: data, mountPath: /data}]
- {apiVersion: v1, kind: Service, metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 8080}]}}
- apiVersion: networking.k8s.io/v1
  kind: Ingress
  metadata: {name: web}
  spec: {defaultBackend: {service: {name: web, port: {number: 8080}}}}
- {apiVersion: v1, kind: Namespace, metadata: {name: team}}
- apiVersion: batch/v1
  kind: CronJob
  metadata: {name: report, namespace: team}
  spec:
    schedule: "@daily"
    suspend: true
    jobTemplate:
      spec:
        template:
          spec:
            restartPolicy: Never
            containers: [{name: main, image: host, command: [echo, figures]}]
