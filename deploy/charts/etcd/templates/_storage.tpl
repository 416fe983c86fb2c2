{{- /* Sets spec.storage and spec.backup. */}}
{{- define "etcd.storage" -}}
{{- $global := (.values.global).storageClass | default (.values.global).defaultStorageClass }}
{{- $given := .values.persistence | default dict }}
{{- if $given.enabled }}
{{- $claim := dict "resources" (dict "requests" (dict "storage" $given.size)) }}
{{- include "etcd.storageClass" (list $claim ($given.storageClass | default $global)) }}
{{- $modes := $given.accessModes | default (list $given.accessMode | compact) }}
{{- if and $given.accessMode (not (has $given.accessMode $modes)) }}
{{- fail (printf "persistence.accessMode is %s, but persistence.accessModes is %v; remove one of them" $given.accessMode $modes) }}
{{- end }}
{{- with $modes }}{{ $_ := set $claim "accessModes" . }}{{ end }}
{{- $template := dict "spec" $claim }}
{{- range $field, $value := pick $given "labels" "annotations" }}
{{- if $value }}{{ $_ := set $template "metadata" (set ($template.metadata | default dict) $field $value) }}{{ end }}
{{- end }}
{{- $_ := set .spec "storage" (dict "keep" $given.keep "volumeClaimTemplate" $template) }}
{{- end }}
{{- with .values.backup }}
{{- if kindIs "map" .pv }}
{{- if hasKey .pv "storageClassName" }}
{{- include "etcd.storageClass" (list .pv .pv.storageClassName) }}
{{- else }}
{{- include "etcd.storageClass" (list .pv $global) }}
{{- end }}
{{- end }}
{{- $_ := set $.spec "backup" . }}
{{- end }}
{{- end }}

{{- /* Takes a claim and a class. By Helm's convention "-" stands for Kubernetes' "": a volume without a class. */}}
{{- define "etcd.storageClass" -}}
{{- $claim := first . }}
{{- with last . }}{{ $_ := set $claim "storageClassName" (eq . "-" | ternary "" .) }}{{ end }}
{{- end }}
