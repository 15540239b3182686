# Rules for Prometheus. Load this file with `rule_files`, and scrape /metrics of every node in a job named "rollcall".
# docs/operations.md says more about each alert. `promtool test rules alerts_test.yml` tests them.
groups:
  - name: rollcall
    rules:
      # A pod that is deleted or cannot be scheduled leaves service discovery, and then has no `up` series at all. The second
      # condition notices that the cluster has more members than the job has targets.
      - alert: RollcallNodeDown
        expr: >-
          up{job="rollcall"} == 0
          or max by (job) (rollcall_peers{job="rollcall"}) + 1 > count by (job) (up{job="rollcall"})
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ if $labels.instance }}{{ $labels.instance }} does not answer{{ else }}A member of the cluster is missing from service discovery{{ end }}"
          action: >-
            Read the end of its log, and start it again. Until it is back, the loss of another node may stop writes. One that was removed
            from the cluster has to leave this job, too.

      # One node of two or more; a node by itself is RollcallNodeDown.
      - alert: RollcallHalfDown
        expr: >-
          (count by (job) (up{job="rollcall"} == 0) / count by (job) (up{job="rollcall"}) >= 0.5
          and count by (job) (up{job="rollcall"}) > 1)
          or 1 - count by (job) (up{job="rollcall"} == 1) / (max by (job) (rollcall_peers{job="rollcall"}) + 1) >= 0.5
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of the nodes do not answer"
          action: >-
            Bring back any of them: nothing is lost, and writes go on by themselves. `rollcall repair` is only for nodes that are
            gone for good.

      - alert: RollcallNotScraped
        expr: absent(up{job="rollcall"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus scrapes no node of Rollcall"
          action: "Check the scrape job named rollcall. Without it no other alert can fire."

      # Counted only while a balancer or Kubernetes asks /readyz.
      - alert: RollcallNodeNotReady
        expr: >-
          sum by (job, instance) (increase(rollcall_http_requests_total{job="rollcall", route="/readyz", class="5xx"}[1m])) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} runs, but answers /readyz with 503"
          action: >-
            It is drained, or does not reach a majority of the nodes; `rollcall status` says which. A restart ends a drain. Else check the
            network between the nodes, on the port for peers.

      # A node that is cut off reports every partition as leaderless, so the node with the best view counts.
      - alert: RollcallPartitionsWithoutLeader
        expr: min by (job) (rollcall_partitions_leaderless{job="rollcall"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} partitions have no leader; their users cannot write"
          action: "`rollcall status` names them. Start the nodes that are down; the log of the others has the reason if none is."

      # Requests and frames; /readyz is asked by balancers, not by users.
      - alert: RollcallUnavailable
        expr: >-
          sum by (job) (rate(rollcall_refusals_total{job="rollcall", code="unavailable"}[1m]))
          - sum by (job) (rate(rollcall_http_requests_total{job="rollcall", route="/readyz", class="5xx"}[1m])) > 0.1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: '{{ $value | printf "%.1f" }} requests a second are answered 503'
          action: "`rollcall status` says whether nodes or partitions are missing. If none is, the cluster is overloaded: see its disks."

      - alert: RollcallReplicasMissing
        expr: sum by (job) (rollcall_partitions_short{job="rollcall"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} partitions lack a replica: the loss of another node may stop their users"
          action: "`rollcall status` names the node that is missing. Start it, or add another one and remove it."

      - alert: RollcallOpenFiles
        expr: rollcall_open_files{job="rollcall"} / rollcall_open_files_max{job="rollcall"} > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has opened {{ $value | humanizePercentage }} of the files that it may"
          action: "Raise LimitNOFILE of its unit, or ulimit -n, and restart it: a client that finds no file left is refused."

      - alert: RollcallDiskNearlyFull
        expr: rollcall_warnings{job="rollcall", code="disk_nearly_full"} > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Less than 10 % of the data disk of {{ $labels.instance }} is free"
          action: "Free up space or grow the disk. A node exits when its disk is full."

      - alert: RollcallCertificateExpiring
        expr: rollcall_certificate_expiry_timestamp_seconds{job="rollcall"} - time() < 14 * 86400
        labels:
          severity: warning
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} has expired or expires within 14 days"
          action: "Replace the certificate files. The node reloads them without a restart."

      # All warnings without an alert of their own. The delay leaves time for a rolling change of a setting or key.
      - alert: RollcallWarning
        expr: >-
          max by (job, code) (rollcall_warnings{job="rollcall", code!~"disk_nearly_full|certificate_expiring"}) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The cluster reports the warning {{ $labels.code }}"
          action: "`rollcall status` names the affected nodes and says what to do."

      - alert: RollcallInternalErrors
        expr: sum by (job, instance) (increase(rollcall_refusals_total{job="rollcall", code="internal"}[10m])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} answered requests with 500"
          action: "The log of that time says why. If it is not the disk, it is a defect: report it with these lines."

      - alert: RollcallSlowWrites
        expr: >-
          histogram_quantile(0.99, sum by (job, le) (rate(rollcall_http_request_duration_seconds_bucket{job="rollcall",
          route=~"/v1/users/.*", method!="GET"}[5m]))) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "One write in a hundred takes over {{ $value | humanizeDuration }}"
          action: "Every write waits for the disks of two nodes. Look at their latency (`iostat -x 5`), then at processors."

      - alert: RollcallRestarting
        expr: resets(rollcall_uptime_seconds{job="rollcall"}[30m]) >= 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has started {{ $value }} times within 30 minutes"
          action: "A node says why it ends in its last line of log: a disk that fails or is full, or too little memory."

      - alert: RollcallTokensRefused
        expr: >-
          sum by (job) (rate(rollcall_refusals_total{job="rollcall", code="unauthenticated"}[5m]))
          > 0.2 * sum by (job) (rate(rollcall_http_requests_total{job="rollcall", route=~"/v1/.*"}[5m])) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $value | printf "%.1f" }} tokens a second are refused'
          action: "The log says why. Most often nodes lack a key that tokens are signed with, or a clock is wrong."

      - alert: RollcallWebhookBehind
        expr: max by (job, webhook) (rollcall_webhook_behind_seconds{job="rollcall"}) > 600
        labels:
          severity: warning
        annotations:
          summary: "The receiver {{ $labels.webhook }} has not taken changes for {{ $value | humanizeDuration }}"
          action: "The log says what it answers. Nothing is lost: it gets the latest states once it answers 2xx."

      - alert: RollcallClientsLimited
        expr: >-
          sum by (job, code) (rate(rollcall_refusals_total{job="rollcall", code=~"rate_limited|limit_exceeded"}[5m])) > 1
        for: 10m
        labels:
          severity: info
        annotations:
          summary: '{{ $value | printf "%.1f" }} requests a second are refused as {{ $labels.code }}'
          action: "Look for a client that repeats requests without a pause. If all are honest, raise the limit (docs/reference/settings.md)."

      - alert: RollcallMixedVersions
        expr: count by (job) (count by (job, version) (rollcall_build_info{job="rollcall"})) > 1
        for: 1h
        labels:
          severity: info
        annotations:
          summary: "Nodes run {{ $value }} versions"
          action: "Finish the update: what the new version adds is refused until every node runs it."
