# Argo CD without its API server, and a git server. Like Argo CD's own CRDs, these have no status subresource.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: applications.argoproj.io}
spec:
  group: argoproj.io
  scope: Namespaced
  names: {kind: Application, plural: applications}
  versions:
  - {name: v1alpha1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: appprojects.argoproj.io}
spec:
  group: argoproj.io
  scope: Namespaced
  names: {kind: AppProject, plural: appprojects}
  versions:
  - {name: v1alpha1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
---
apiVersion: v1
kind: Namespace
metadata: {name: argocd}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: controller}
---
# A usual installation has all rights, too.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: argocd}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: controller, namespace: argocd}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: argocd-cm, labels: {app.kubernetes.io/part-of: argocd}}
---
apiVersion: v1
kind: Secret
metadata: {name: argocd-secret, labels: {app.kubernetes.io/part-of: argocd}}
stringData: {server.secretkey: signs-no-session}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: controller}
spec:
  selector: {matchLabels: {app: controller}}
  template:
    metadata: {labels: {app: controller}}
    spec:
      serviceAccountName: controller
      containers:
      - name: controller
        image: example.test/argocd:1
        command: [argocd-application-controller, --redis=redis:6379, --repo-server=repo-server:8081]
        # gRPC would ask for a TXT record before each call, and this network has no upstream DNS server.
        env: [{name: GRPC_ENABLE_TXT_SERVICE_CONFIG, value: "false"}]
        readinessProbe: {httpGet: {path: /healthz, port: 8082}, periodSeconds: 3, timeoutSeconds: 10}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: repo-server}
spec:
  selector: {matchLabels: {app: repo-server}}
  template:
    metadata: {labels: {app: repo-server}}
    spec:
      automountServiceAccountToken: false
      containers:
      - name: repo-server
        image: example.test/argocd:1
        command: [argocd-repo-server, --redis=redis:6379]
        env: [{name: ARGOCD_GPG_ENABLED, value: "false"}]
        readinessProbe: {httpGet: {path: /healthz, port: 8084}, periodSeconds: 3, timeoutSeconds: 10}
---
apiVersion: v1
kind: Service
metadata: {name: repo-server}
spec: {selector: {app: repo-server}, ports: [{port: 8081}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: redis}
spec:
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      containers:
      - name: redis
        image: example.test/argocd:1
        command: [redis-server, --save, "", --protected-mode, "no"]
        readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 3, timeoutSeconds: 10}
---
apiVersion: v1
kind: Service
metadata: {name: redis}
spec: {selector: {app: redis}, ports: [{port: 6379}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: git}
spec:
  selector: {matchLabels: {app: git}}
  template:
    metadata: {labels: {app: git}}
    spec:
      containers:
      - name: git
        image: example.test/argocd:1
        command: [git, daemon, --export-all, --base-path=/git]
        workingDir: /git
        volumeMounts: [{name: repositories, mountPath: /git}]
        readinessProbe: {tcpSocket: {port: 9418}, periodSeconds: 3, timeoutSeconds: 10}
      volumes: [{name: repositories, emptyDir: {}}]
---
apiVersion: v1
kind: Service
metadata: {name: git}
spec: {selector: {app: git}, ports: [{port: 9418}]}
