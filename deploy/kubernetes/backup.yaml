# A daily backup to a volume of its own. Enable it in kustomization.yaml.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: rollcall-backup
  # Not the labels of the nodes, which the Services and the disruption budget select.
  labels: &labels
    app.kubernetes.io/name: rollcall-backup
spec:
  # The alert RollcallBackupOld assumes a daily schedule.
  schedule: "0 3 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A run that hangs would block all later ones.
      activeDeadlineSeconds: 21600
      template:
        metadata:
          labels: *labels
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: backup
              image: rollcall
              command: [rollcall-backup, /var/lib/rollcall-backups]
              env:
                - name: ROLLCALL_URL
                  value: http://rollcall:7700
                - name: ROLLCALL_AUTH__KEY_FILE
                  value: /etc/rollcall/auth.key
                - name: BACKUP_KEEP_DAYS
                  value: "14"
              resources:
                requests:
                  cpu: 100m
                  memory: 64Mi
                limits:
                  memory: 256Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - name: backups
                  mountPath: /var/lib/rollcall-backups
                - name: keys
                  mountPath: /etc/rollcall
                  readOnly: true
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: rollcall-backups
            - name: keys
              secret:
                secretName: rollcall-keys
                defaultMode: 0440
                items:
                  - key: auth.key
                    path: auth.key
---
# Needs room for two more backups than BACKUP_KEEP_DAYS. Choose a storage class that does not fail together with the nodes' volumes.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: rollcall-backups
  labels:
    app.kubernetes.io/name: rollcall-backup
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 20Gi
