{{- define "etcd.fullname" -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- $name = contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) -}}
{{- default $name .Values.fullnameOverride | trunc 48 | trimSuffix "-" -}}
{{- end }}

{{- define "etcd.rootSecret" -}}
{{- default (printf "%s-root" (include "etcd.fullname" .)) .Values.auth.rbac.existingSecret -}}
{{- end }}

{{- /* Where a value has nothing to say, its field is left out: the operator has defaults of its own. */}}
{{- define "etcd.spec" -}}
{{- $pod := dict }}
{{- $pullSecrets := list }}
{{- range .Values.image.pullSecrets }}
{{- $pullSecrets = append $pullSecrets (kindIs "string" . | ternary (dict "name" .) .) }}
{{- end }}
{{- range $field, $value := dict
  "resources" .Values.resources
  "nodeSelector" .Values.nodeSelector
  "tolerations" .Values.tolerations
  "affinity" .Values.affinity
  "topologySpreadConstraints" .Values.topologySpreadConstraints
  "priorityClassName" .Values.priorityClassName
  "annotations" .Values.podAnnotations
  "labels" .Values.podLabels
  "imagePullSecrets" $pullSecrets
  "etcdEnv" .Values.extraEnvVars }}
{{- if $value }}{{ $_ := set $pod $field $value }}{{ end }}
{{- end }}
{{- $spec := dict "size" .Values.replicaCount "repository" (printf "%s/%s" .Values.image.registry .Values.image.repository) }}
{{- with .Values.image.digest }}{{ $_ := set $spec "repository" (printf "%s@%s" $spec.repository .) }}{{ end }}
{{- with .Values.image.tag }}{{ $_ := set $spec "version" (trimPrefix "v" .) }}{{ end }}
{{- with $pod }}{{ $_ := set $spec "pod" . }}{{ end }}
{{- with .Values.backup }}{{ $_ := set $spec "backup" . }}{{ end }}
{{- if .Values.auth.client.secureTransport }}{{ $_ := set $spec "TLS" (dict "auto" dict) }}{{ end }}
{{- if .Values.auth.rbac.create }}
{{- $_ := set $spec "auth" (dict "enabled" true) }}
{{- /* With its own certificates the operator needs no login, and finds the chart's Secret by its name. */}}
{{- if or .Values.auth.rbac.existingSecret (not .Values.auth.client.secureTransport) }}
{{- $_ := set $spec.auth "rootSecret" (include "etcd.rootSecret" .) }}
{{- end }}
{{- end }}
{{- with .Values.persistence }}
{{- if .enabled }}
{{- $claim := dict "resources" (dict "requests" (dict "storage" .size)) }}
{{- with .storageClass }}{{ $_ := set $claim "storageClassName" . }}{{ end }}
{{- $_ := set $spec "storage" (dict "keep" .keep "volumeClaimTemplate" (dict "spec" $claim)) }}
{{- end }}
{{- end }}
{{- /* What is set here wins, also where it is false or empty, which the function mergeOverwrite skips. */}}
{{- range $field, $value := .Values.spec }}
{{- $there := get $spec $field }}
{{- if and (kindIs "map" $value) (kindIs "map" $there) }}
{{- range $name, $one := $value }}{{ $_ := set $there $name $one }}{{ end }}
{{- else }}
{{- $_ := set $spec $field $value }}
{{- end }}
{{- end }}
{{- toJson $spec }}
{{- end }}
