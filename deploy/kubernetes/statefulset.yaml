# Generated from deploy/helm/rollcall by deploy/generate. To customize it, use kustomization.yaml.
apiVersion: v1
kind: ConfigMap
metadata:
  name: rollcall
  labels:
    app.kubernetes.io/instance: rollcall
    app.kubernetes.io/name: rollcall
data:
  rollcall.toml: |
    [http]
    shutdown_delay_ms = 10000
    [log]
    format = "json"
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: rollcall
  labels:
    app.kubernetes.io/instance: rollcall
    app.kubernetes.io/name: rollcall
spec:
  serviceName: rollcall-peers
  replicas: 3
  # Start all pods at once, because none becomes ready without a quorum. Updates still replace one at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 30
  selector:
    matchLabels:
      app.kubernetes.io/name: rollcall
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: rollcall
        app.kubernetes.io/name: rollcall
      annotations:
        checksum/config: b151db15991d7ce829ae1ee182e0560608a7a5ae30aecb2c8a3ff9ed6e30978e
        prometheus.io/port: "7790"
        prometheus.io/scrape: "true"
    spec:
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
      # Leaves 50 s to transfer leaderships and clients, after any preStop hook and http.shutdown_delay_ms.
      terminationGracePeriodSeconds: 60
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: rollcall
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app.kubernetes.io/name: rollcall
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
      containers:
        - name: rollcall
          image: rollcall:0.7.0
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          args: [serve, --config, /etc/rollcall/rollcall.toml]
          env:
            - name: ROLLCALL_NODE__NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # Without this label, the node has no zone.
            - name: ROLLCALL_NODE__ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            # A subdirectory, because root owns the volume itself.
            - name: ROLLCALL_NODE__DATA_DIR
              value: /var/lib/rollcall/data
            - name: ROLLCALL_HTTP__LISTEN
              value: "0.0.0.0:7700"
            - name: ROLLCALL_HTTP__ADVERTISE
              value: $(ROLLCALL_NODE__NAME).rollcall-peers:7700
            # Health checks and metrics, on a port that the client Service does not expose.
            - name: ROLLCALL_HTTP__OPS_LISTEN
              value: "0.0.0.0:7790"
            - name: ROLLCALL_PEER__LISTEN
              value: "0.0.0.0:7701"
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
          # Fails until the node has caught up once, so that rollouts and evictions wait for that. Later lag does not count.
          # A startup probe would instead kill a node that needs long to catch up.
          readinessProbe:
            httpGet:
              path: /readyz?synced=true
              port: ops
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 1Gi
          volumeMounts:
            - name: data
              mountPath: /var/lib/rollcall
            - name: config
              mountPath: /etc/rollcall
              readOnly: true
      volumes:
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap:
                  name: rollcall
              - secret:
                  name: rollcall-keys
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
