{{- $url := (.Values.storeProxy | default dict).url | default "" }}
{{- if contains "@" $url }}
apiVersion: v1
kind: Secret
metadata:
  name: etcd-operator-proxy
  namespace: {{ toJson .Release.Namespace }}
  labels:
    app.kubernetes.io/part-of: etcd-operator
data:
  url: {{ b64enc $url | toJson }}
{{- end }}
