{{- $rbac := .Values.auth.rbac }}
{{- $name := include "etcd.publicName" . }}
{{- $isWanted := kindIs "bool" $rbac.parentSecret | ternary $rbac.parentSecret (include "etcd.parentConnects" .) }}
{{- if and $isWanted $rbac.create (ne $name ($rbac.existingSecret | default "")) }}
{{- if $rbac.existingSecret }}
{{- fail (printf "a parent chart may read root's password from the key etcd-root-password of the Secret %s, and this chart cannot copy it from auth.rbac.existingSecret; give your Secret that name and key, or set auth.rbac.parentSecret=false" $name) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ toJson .Release.Namespace }}
data:
  etcd-root-password: {{ b64enc ($rbac.rootPassword | default "") }}
{{- end }}
