apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: rollcall
  labels: &labels
    app.kubernetes.io/name: rollcall
spec:
  serviceName: rollcall-peers
  replicas: 3
  # Start all pods at once, because bootstrapping waits for every node.
  podManagementPolicy: Parallel
  # Time for a restarted node to catch up, before the next one is stopped.
  minReadySeconds: 30
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7790"
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Leaves time to transfer leaderships and clients, after http.shutdown_delay_ms.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # One pod per machine, because two would be lost together. A spread constraint alone does not guarantee that. To try Rollcall on
      # fewer than three machines, remove this block.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: *labels
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: *labels
      containers:
        - name: rollcall
          image: rollcall
          env:
            - name: ROLLCALL_NODE__NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # A subdirectory, because root owns the volume itself.
            - name: ROLLCALL_NODE__DATA_DIR
              value: /var/lib/rollcall/data
            - name: ROLLCALL_HTTP__LISTEN
              value: 0.0.0.0:7700
            - name: ROLLCALL_HTTP__ADVERTISE
              value: $(ROLLCALL_NODE__NAME).rollcall-peers:7700
            # Health checks and metrics, on a port that the client Service does not expose.
            - name: ROLLCALL_HTTP__OPS_LISTEN
              value: 0.0.0.0:7790
            # Kubernetes and load balancers keep routing to a pod for a few seconds after SIGTERM.
            - name: ROLLCALL_HTTP__SHUTDOWN_DELAY_MS
              value: "10000"
            - name: ROLLCALL_PEER__LISTEN
              value: 0.0.0.0:7701
            - name: ROLLCALL_PEER__ADVERTISE
              value: $(ROLLCALL_NODE__NAME).rollcall-peers:7701
            # The same on every node. The first bootstraps the cluster once all have started, and does not create a second cluster if
            # it loses its disk.
            - name: ROLLCALL_CLUSTER__JOIN
              value: rollcall-0.rollcall-peers:7701,rollcall-1.rollcall-peers:7701,rollcall-2.rollcall-peers:7701
            - name: ROLLCALL_CLUSTER__KEY_FILE
              value: /etc/rollcall/cluster.key
            - name: ROLLCALL_AUTH__KEY_FILE
              value: /etc/rollcall/auth.key
            - name: ROLLCALL_LOG__FORMAT
              value: json
          ports:
            - name: http
              containerPort: 7700
            - name: peer
              containerPort: 7701
            - name: ops
              containerPort: 7790
          # Succeeds from startup, even while the node waits for its peers.
          livenessProbe:
            httpGet:
              path: /healthz
              port: ops
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: ops
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          resources:
            requests:
              cpu: 500m
              # Half of the limit is the budget for users in memory: docs/operations/install.md#size-the-memory
              memory: 1Gi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /var/lib/rollcall
            - name: keys
              mountPath: /etc/rollcall
              readOnly: true
      volumes:
        - name: keys
          secret:
            secretName: rollcall-keys
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
