{{/* The fields that all pods share. */}}
{{- define "rollcall.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $field, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ dict $field $value | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "rollcall.container" -}}
{{- $image := .Values.image -}}
image: {{ $image.repository }}{{ if $image.digest }}@{{ $image.digest }}{{ else }}:{{ $image.tag | default .Chart.AppVersion }}{{ end }}
imagePullPolicy: {{ $image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{/*
The spec of a pod that runs the CLI against the cluster. It gets the signing key, but no other private key.
Takes `root`, `name` and `command`, and optionally `env` and the `claim` for backups.
*/}}
{{- define "rollcall.cliPod" -}}
{{- $tls := .root.Values.tls.client }}
{{- $hasCa := and $tls.existingSecret $tls.caKey }}
{{- $auth := .root.Values.config.auth | default dict -}}
restartPolicy: Never
{{ include "rollcall.pod" .root }}
{{- with .root.Values.nodeAffinity }}
affinity:
  nodeAffinity: {{- toYaml . | nindent 4 }}
{{- end }}
containers:
  - name: {{ .name }}
    {{- include "rollcall.container" .root | nindent 4 }}
    command: {{- toYaml .command | nindent 6 }}
    env:
      - name: ROLLCALL_URL
        value: {{ include "rollcall.url" .root }}
      - name: ROLLCALL_AUTH__KEY_FILE
        value: /etc/rollcall/auth.key
      {{- if $hasCa }}
      - name: ROLLCALL_CA_FILE
        value: /etc/rollcall-ca/ca.crt
      {{- end }}
      {{- range $name, $value := merge (dict "ROLLCALL_AUTH__ISSUER" $auth.issuer "ROLLCALL_AUTH__AUDIENCE" $auth.audience) (.env | default dict) }}
      {{- if $value }}
      - name: {{ $name }}
        value: {{ quote $value }}
      {{- end }}
      {{- end }}
    resources:
      requests:
        cpu: 100m
        memory: 64Mi
      limits:
        memory: 256Mi
    volumeMounts:
      - name: keys
        mountPath: /etc/rollcall
        readOnly: true
      {{- if $hasCa }}
      - name: ca
        mountPath: /etc/rollcall-ca
        readOnly: true
      {{- end }}
      {{- if .claim }}
      - name: backups
        mountPath: /var/lib/rollcall-backups
      {{- end }}
volumes:
  - name: keys
    secret:
      secretName: {{ include "rollcall.keysSecret" .root }}
      defaultMode: 0440
      items:
        - key: auth.key
          path: auth.key
  {{- if $hasCa }}
  - name: ca
    secret:
      secretName: {{ $tls.existingSecret }}
      items:
        - key: {{ $tls.caKey }}
          path: ca.crt
  {{- end }}
  {{- with .claim }}
  - name: backups
    persistentVolumeClaim:
      claimName: {{ . }}
  {{- end }}
{{- end }}
