{{- /* The name that parent charts compute for their subchart. */}}
{{- define "etcd.publicName" -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- $name = contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) -}}
{{- default $name .Values.fullnameOverride | trunc 63 | trimSuffix "-" -}}
{{- end }}

{{- /* The name of the Cluster. */}}
{{- define "etcd.fullname" -}}
{{- .Values.clusterName | default (include "etcd.publicName" . | trunc 48 | trimSuffix "-") -}}
{{- end }}

{{- define "etcd.rootSecret" -}}
{{- default (printf "%s-root" (include "etcd.fullname" .)) .Values.auth.rbac.existingSecret -}}
{{- end }}

{{- /* Not empty if a parent chart builds etcd's address itself. Such a chart has the port in its values. */}}
{{- define "etcd.parentConnects" -}}
{{- $service := .Values.service | default dict -}}
{{- if or $service.port ($service.ports).client }}true{{ end -}}
{{- end }}

{{- /* Not empty if the public name gets a Service from this chart. */}}
{{- define "etcd.hasAlias" -}}
{{- $differs := ne (include "etcd.publicName" .) (include "etcd.fullname" .) -}}
{{- if and $differs (or .Values.clusterName (include "etcd.parentConnects" .)) }}true{{ end -}}
{{- end }}

{{- /* `helm upgrade --reuse-values` does not add the defaults of a newer chart. */}}
{{- define "etcd.domain" -}}
{{- printf "%s.svc.%s" .Release.Namespace (.Values.clusterDomain | default "cluster.local") -}}
{{- end }}
