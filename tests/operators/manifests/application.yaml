# A template. The application, its repository and its namespace have one name.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: $name, finalizers: [resources-finalizer.argocd.argoproj.io]}
spec:
  project: default
  source: {repoURL: "git://git/$name", targetRevision: main, path: .}
  destination: {server: "https://kubernetes.default.svc", namespace: $name}
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    syncOptions: [CreateNamespace=true, ServerSideApply=$server_side]
    # By default, the retries of a failed sync hold the next commit up for minutes.
    retry: {limit: 1, backoff: {duration: 1s}}
