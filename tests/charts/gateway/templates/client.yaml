{{- $etcd := .Values.etcd }}
{{- $endpoints := join "," .Values.externalEtcd.host }}
{{- $user := .Values.externalEtcd.user }}
{{- $password := dict "name" .Values.externalEtcd.existingSecret "key" .Values.externalEtcd.secretPasswordKey }}
{{- if $etcd.enabled }}
{{- $host := $etcd.fullnameOverride | default (printf "%s-etcd.%s.svc.%s" .Release.Name .Release.Namespace $etcd.clusterDomain) }}
{{- $endpoints = printf "%s://%s:%v" (ternary "https" "http" $etcd.auth.tls.enabled) $host $etcd.service.port }}
{{- $user = ternary "root" "" $etcd.auth.rbac.create }}
{{- $password = dict "name" (include "common.names.fullname" .Subcharts.etcd) "key" "etcd-root-password" }}
{{- end }}
{{- with .Values.client.image }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $.Release.Name }}
spec:
  restartPolicy: OnFailure
  nodeSelector: {{ toJson $.Values.client.nodeSelector }}
  containers:
    - name: etcdctl
      image: {{ . }}
      command: [/usr/local/bin/etcdctl, put, {{ $etcd.prefix }}/{{ $.Release.Name }}, written]
      env:
        - {name: ETCDCTL_ENDPOINTS, value: {{ quote $endpoints }}}
        {{- if $user }}
        - {name: ETCDCTL_USER, value: {{ quote $user }}}
        - {name: ETCDCTL_PASSWORD, valueFrom: {secretKeyRef: {{ toJson $password }}}}
        {{- end }}
{{- end }}
