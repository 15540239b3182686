# Generated from deploy/helm/rollcall by deploy/generate. To customize it, use kustomization.yaml.
# Needs room for two more backups than BACKUP_KEEP_DAYS. Choose a storage class that does not fail together with the nodes' volumes.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: rollcall-backups
  labels:
    app.kubernetes.io/instance: rollcall
    app.kubernetes.io/name: rollcall-backup
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 20Gi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: rollcall-backup
  labels:
    app.kubernetes.io/instance: rollcall
    app.kubernetes.io/name: rollcall-backup
spec:
  schedule: "0 3 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A run that hangs would block all later ones.
      activeDeadlineSeconds: 21600
      template:
        metadata:
          # Not the labels of the nodes, which the Services and the disruption budget select.
          labels:
            app.kubernetes.io/instance: rollcall
            app.kubernetes.io/name: rollcall-backup
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            runAsGroup: 10001
            runAsNonRoot: true
            runAsUser: 10001
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: backup
              image: rollcall:0.7.0
              imagePullPolicy: IfNotPresent
              terminationMessagePolicy: FallbackToLogsOnError
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              command:
                - rollcall-backup
                - /var/lib/rollcall-backups
              env:
                - name: ROLLCALL_URL
                  value: http://rollcall:7700
                - name: ROLLCALL_AUTH__KEY_FILE
                  value: /etc/rollcall/auth.key
                - name: BACKUP_KEEP_DAYS
                  value: "14"
              resources:
                limits:
                  memory: 256Mi
                requests:
                  cpu: 100m
                  memory: 64Mi
              volumeMounts:
                - name: keys
                  mountPath: /etc/rollcall
                  readOnly: true
                - name: backups
                  mountPath: /var/lib/rollcall-backups
          volumes:
            - name: keys
              secret:
                secretName: rollcall-keys
                defaultMode: 0440
                items:
                  - key: auth.key
                    path: auth.key
            - name: backups
              persistentVolumeClaim:
                claimName: rollcall-backups
