{{- $s := include "etcd-backup.settings" . | fromJson }}
{{- $url := ($s.storeProxy | default dict).url | default "" }}
{{- if contains "@" $url }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $s.name }}-etcd-backup-proxy
  namespace: {{ toJson $s.namespace }}
  labels: {{ include "etcd-backup.labels" (list $s "backup" nil) }}
data:
  url: {{ b64enc $url | toJson }}
{{- end }}
