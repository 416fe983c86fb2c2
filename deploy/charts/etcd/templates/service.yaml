{{- if include "etcd.hasAlias" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "etcd.publicName" . }}
  namespace: {{ toJson .Release.Namespace }}
spec:
  # Not a selector: the operator alone decides when clients may reach a member.
  type: ExternalName
  externalName: {{ include "etcd.fullname" . }}-client.{{ include "etcd.domain" . }}
{{- end }}
