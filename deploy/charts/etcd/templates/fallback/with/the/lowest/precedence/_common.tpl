{{- /*
APISIX asks this template of Bitnami's library chart for the name of the password Secret. It loses the library together
with its original subchart.

All charts of a release share their named templates, and Helm prefers the file with the fewest directories in its path.
This file lies deep so that it never replaces the library that another subchart brings along.
*/}}
{{- define "common.names.fullname" -}}
{{- include "etcd.publicName" . -}}
{{- end }}
