{{- /* Sets spec.repository and spec.version. The operator runs /usr/local/bin/etcd in the image REPOSITORY:vVERSION. */}}
{{- define "etcd.image" -}}
{{- $image := deepCopy .values.image }}
{{- /* Nothing is reported or refused about a value that `spec` overrides. */}}
{{- if (.values.spec).repository }}{{ $_ := unset $image "repository" }}{{ end }}
{{- if (.values.spec).version }}{{ $_ := unset $image "tag" }}{{ end }}
{{- $official := "coreos/etcd" }}
{{- $registry := (.values.global).imageRegistry | default $image.registry | default "" | trimSuffix "/" }}
{{- $repository := $image.repository | default $official }}
{{- $version := $image.tag | default "" | trimPrefix "v" }}

{{- /* These images have other tags and paths. A digest pins an image, so that one is never replaced. */}}
{{- $isReplaced := and (not $image.digest) (regexMatch "^(docker\\.io/)?(bitnami[a-z]*|milvusdb)/etcd$" $repository) }}
{{- if $isReplaced }}
{{- $repository = $official }}
{{- if has $registry (list "docker.io" "registry-1.docker.io" "index.docker.io") }}{{ $registry = "" }}{{ end }}
{{- end }}
{{- if and (not $registry) (eq $repository $official) }}{{ $registry = "quay.io" }}{{ end }}
{{- $name := list $registry $repository | compact | join "/" }}
{{- if $isReplaced }}
{{- $_ := set .ignored "image.repository" (printf "the operator cannot run %s; members run %s" $image.repository $name) }}
{{- end }}

{{- $packaging := "(-debian-[0-9]+)?-r[0-9]+$" }}
{{- $hasOfficialTags := or $isReplaced (and (not $image.digest) (not (.values.spec).repository) (eq $name (printf "quay.io/%s" $official))) }}
{{- if and (eq $version "latest") (not $image.digest) }}
{{- $version = "" }}
{{- $_ := set .ignored "image.tag" "latest is not a version; the operator chooses one for a new cluster and keeps it" }}
{{- else if and $hasOfficialTags (regexMatch $packaging $version) }}
{{- $version = regexReplaceAll $packaging $version "" }}
{{- $_ := set .ignored "image.tag" (printf "%s has no tag %s; members run v%s" $name $image.tag $version) }}
{{- end }}
{{- if and $version (not (regexMatch "^v*[0-9]+\\.[0-9]+\\.[0-9]+(-.+)?$" $version)) }}
{{- fail (printf "invalid image.tag %q; set it to a full etcd version such as %s" $image.tag .root.Chart.AppVersion) }}
{{- end }}

{{- $_ := set .spec "repository" (list $name $image.digest | compact | join "@") }}
{{- if $version }}{{ $_ := set .spec "version" $version }}{{ end }}
{{- end }}
