{{- define "rollcall.name" -}}
{{ .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-rollcall" .Release.Name) (contains "rollcall" .Release.Name)) }}
{{- end }}

{{/* Selectors are immutable, and deploy/kubernetes/ uses this one. The full name keeps two releases in a namespace apart. */}}
{{- define "rollcall.selector" -}}
app.kubernetes.io/name: {{ include "rollcall.name" . }}
{{- end }}

{{- define "rollcall.keysSecret" -}}
{{ .Values.keys.existingSecret | default (printf "%s-keys" (include "rollcall.name" .)) }}
{{- end }}

{{/* Only the first three pods, so that scaling restarts none. */}}
{{- define "rollcall.join" -}}
{{- $name := include "rollcall.name" . }}
{{- range until 3 }}{{ if . }},{{ end }}{{ $name }}-{{ . }}.{{ $name }}-peers:7701{{ end }}
{{- end }}

{{- define "rollcall.url" -}}
{{- if .Values.tls.client.existingSecret -}}
{{ .Values.tls.client.url | default (printf "https://%s:7700" (include "rollcall.name" .)) }}
{{- else -}}
http://{{ include "rollcall.name" . }}:7700
{{- end }}
{{- end }}
