{{- $resolved := include "etcd.resolve" . | fromJson -}}
{{- /* Helm would delete the StatefulSet of the subchart that this one replaces, and the parent would find an empty etcd. */}}
{{- $isNew := true }}
{{- if and .Release.IsUpgrade (.Capabilities.APIVersions.Has "etcd.coreos.com/v1beta1/Cluster") }}
{{- $isNew = not (lookup "etcd.coreos.com/v1beta1" "Cluster" .Release.Namespace (include "etcd.fullname" .)) }}
{{- end }}
{{- if and .Release.IsUpgrade (or $isNew (include "etcd.parentConnects" .)) }}
{{- $old := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "etcd.publicName" .) }}
{{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $old) .Release.Name }}
{{- fail (printf "this upgrade would replace the StatefulSet %s with an empty cluster; migrate its data to a cluster outside this release (spec.adopt, docs/move.md), or delete the StatefulSet to start empty" $old.metadata.name) }}
{{- end }}
{{- end -}}
apiVersion: etcd.coreos.com/v1beta1
kind: Cluster
metadata:
  name: {{ include "etcd.fullname" . }}
  namespace: {{ toJson .Release.Namespace }}
  annotations:
    # Uninstalling deletes no data.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    {{- if .Values.deletionProtection }}
    etcd.coreos.com/deletion-protection: "true"
    {{- end }}
    # The operator looks for its pods and PVCs, because a chart that is only rendered cannot.
    etcd.coreos.com/replaces-statefulset: {{ include "etcd.publicName" . | toJson }}
    {{- with $resolved.ignored }}
    # Helm does not print the notes of a subchart.
    etcd.coreos.com/ignored-values: |
      {{- range $path, $reason := . }}
      {{- printf "%s: %s" $path $reason | nindent 6 }}
      {{- end }}
    {{- end }}
spec:
  {{- toYaml $resolved.spec | nindent 2 }}
