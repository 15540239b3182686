{{- $name := include "rollcall.name" . }}
{{- $selector := include "rollcall.selector" . -}}
# Client traffic, routed to ready pods.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- nindent 4 $selector }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- nindent 4 $selector }}
  ports:
    - name: http
      port: 7700
      targetPort: http
      {{- if .Values.tls.client.existingSecret }}
      appProtocol: https
      {{- end }}
---
# Peer discovery. Includes pods that are not ready, because a node becomes ready only after it joins the cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels: {{- nindent 4 $selector }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- nindent 4 $selector }}
  ports:
    - name: peer
      port: 7701
      targetPort: peer
{{- if .Values.podDisruptionBudget.enabled }}
---
# Three replicas survive the loss of one, and five the loss of two.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- nindent 4 $selector }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable | default 1 }}
  selector:
    matchLabels: {{- nindent 6 $selector }}
{{- end }}
