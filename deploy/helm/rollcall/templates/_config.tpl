{{/* A TOML value. Helm's toToml would write the integers of a values file as floats. */}}
{{- define "rollcall.toml" -}}
{{- $parts := list }}
{{- if kindIs "map" . }}
  {{- range $key, $value := . }}
    {{- if not (kindIs "invalid" $value) }}
      {{- $parts = append $parts (printf "%s = %s" (toRawJson $key) (include "rollcall.toml" $value)) }}
    {{- end }}
  {{- end }}
  {{- printf "{ %s }" (join ", " $parts) }}
{{- else if kindIs "slice" . }}
  {{- range . }}{{ $parts = append $parts (include "rollcall.toml" .) }}{{ end }}
  {{- printf "[%s]" (join ", " $parts) }}
{{- else }}
  {{- toRawJson . }}
{{- end }}
{{- end }}

{{/* rollcall.toml, with one setting on each line. */}}
{{- define "rollcall.config" -}}
{{- range $section, $settings := omit .Values.config "webhooks" }}
{{- range $key, $value := $settings }}
{{- if not (kindIs "invalid" $value) }}
{{ $section }}.{{ $key }} = {{ include "rollcall.toml" $value }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.config.webhooks }}
webhooks = {{ include "rollcall.toml" . }}
{{- end }}
{{- end }}
