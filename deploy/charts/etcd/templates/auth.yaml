{{- if and (not .Values.auth.rbac.create) (or .Values.auth.rbac.rootPassword .Values.auth.rbac.existingSecret) }}
{{- fail "root has a password, and etcd would not ask for it: write auth.rbac.create=true, or remove auth.rbac.rootPassword and auth.rbac.existingSecret" }}
{{- end }}
{{- if and .Values.auth.rbac.create (not .Values.auth.rbac.existingSecret) }}
{{- if not .Values.auth.rbac.rootPassword }}
{{- fail "auth.rbac.create needs a password for etcd's user root: write auth.rbac.rootPassword, or auth.rbac.existingSecret" }}
{{- end }}
apiVersion: v1
kind: Secret
type: kubernetes.io/basic-auth
metadata:
  name: {{ include "etcd.rootSecret" . }}
  namespace: {{ toJson .Release.Namespace }}
  annotations:
    # The cluster and its backups outlive the release.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
data:
  username: {{ b64enc "root" }}
  password: {{ b64enc .Values.auth.rbac.rootPassword }}
{{- end }}
