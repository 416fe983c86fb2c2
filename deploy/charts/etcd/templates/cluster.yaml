apiVersion: etcd.coreos.com/v1beta1
kind: Cluster
metadata:
  name: {{ include "etcd.fullname" . }}
  namespace: {{ toJson .Release.Namespace }}
  annotations:
    # Uninstalling deletes no data.
    helm.sh/resource-policy: keep
spec:
  {{- include "etcd.spec" . | fromJson | toYaml | nindent 2 }}
