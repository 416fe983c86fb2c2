{{- $etcd := .Values.etcd }}
{{- $endpoints := .Values.externalEtcd.endpoints }}
{{- if not .Values.externalEtcd.enabled }}
{{- /* The names of a StatefulSet's pods, which no cluster of the operator has. */}}
{{- $set := printf "%s-%s" .Release.Name $etcd.name }}
{{- range until (int $etcd.replicaCount) }}
{{- $host := printf "%s-%d.%s-headless.%s.svc.%s" $set . $set $.Release.Namespace $etcd.clusterDomain }}
{{- $endpoints = append $endpoints (printf "%s:%v" $host $etcd.service.port) }}
{{- end }}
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
      command: [/usr/local/bin/etcdctl, put, /vectors/{{ $.Release.Name }}, written]
      env:
        - {name: ETCDCTL_ENDPOINTS, value: {{ join "," $endpoints | quote }}}
{{- end }}
