{{- define "common.names.fullname" }}{{ .Values.fullnameOverride }}{{ end }}
{{- range .Values.objects }}
---
{{ toYaml . }}
{{- end }}
