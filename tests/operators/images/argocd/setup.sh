echo app:x:999:999::/tmp:/bin/sh >>etc/passwd
echo app:x:999: >>etc/group
# Argo CD's one program takes its role from its name.
for role in application-controller repo-server; do ln -s /usr/bin/argocd "usr/local/bin/argocd-$role"; done
