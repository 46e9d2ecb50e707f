# A complete CronJob. It packs the claim `data` into the claim `backups` every night, and keeps a
# week. To protect volumes, you need none: `pontoon backup target` does that (docs/guides/backups.md).
#
#   pontoon apply -f examples/nightly-backup
#   pontoon why cronjob/backup                      # when it runs next
#   pontoon create job now --from cronjob/backup    # one run at once
#   pontoon wait --for=condition=Complete job/now
#   pontoon logs job/now
apiVersion: batch/v1
kind: CronJob
metadata: {name: backup}
spec:
  schedule: 30 2 * * *
  timeZone: Europe/Berlin
  concurrencyPolicy: Forbid
  # If the cluster was down at night, the backup may start until 06:30.
  startingDeadlineSeconds: 14400
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 3600
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: backup
            image: host
            command: [sh, -ec]
            args:
            - |
              cd /srv/backups
              name=data-`date +%F`.tar.gz
              tar -czf unfinished -C /srv/data .
              sync unfinished
              mv unfinished "$name"
              ls data-*.tar.gz | head -n -7 | xargs -r rm
              echo "wrote $name"
            volumeMounts:
            - {name: data, mountPath: /srv/data, readOnly: true}
            - {name: backups, mountPath: /srv/backups}
          volumes:
          - {name: data, persistentVolumeClaim: {claimName: data}}
          - {name: backups, persistentVolumeClaim: {claimName: backups}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 32Mi}}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: backups}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 256Mi}}
