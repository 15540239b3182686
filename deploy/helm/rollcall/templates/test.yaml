apiVersion: v1
kind: Pod
metadata:
  name: {{ include "rollcall.name" . }}-test
  labels:
    app.kubernetes.io/name: {{ include "rollcall.name" . }}-test
  annotations:
    helm.sh/hook: test
spec:
  {{- $command := list "rollcall" "status" "--wait" "2m" "--expect-nodes" (toString .Values.replicas) }}
  {{- include "rollcall.cliPod" (dict "root" . "name" "status" "command" $command) | nindent 2 }}
