# The shop's images, started as the official ones are: root gives files away and changes the user.
apiVersion: v1
kind: Pod
metadata: {name: web}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsUser: 0}
  containers:
  - name: main
    image: example.test/shop/web:1
    command:
    - sh
    - -ec
    - |
      busybox mkdir -p /var/lib/nginx
      echo 'user shop; pid /tmp/pid; events {}
        http { access_log /dev/stdout; server { return 200; } }' >/tmp/nginx.conf
      exec nginx -e stderr -c /tmp/nginx.conf -g 'daemon off;'
    readinessProbe: {httpGet: {port: 80}, periodSeconds: 1}
---
apiVersion: v1
kind: Pod
metadata: {name: db}
spec:
  terminationGracePeriodSeconds: 1
  securityContext: {runAsUser: 0}
  volumes: [{name: data, emptyDir: {}}]
  containers:
  - name: main
    image: example.test/shop/db:1
    env: [{name: PGPASSWORD, value: test}]
    command:
    - sh
    - -ec
    - |
      busybox chown shop:shop /data
      busybox chmod 700 /data
      exec busybox su -m shop -c 'exec sh /db.sh'
    volumeMounts: [{name: data, mountPath: /data}]
    readinessProbe:
      exec: {command: [psql, -h, 127.0.0.1, -U, shop, -d, postgres, -c, select 1]}
      periodSeconds: 1
      timeoutSeconds: 10
