# Functions with which outages.yaml causes outages and checks remedies. They use nothing from the runbook.

field() { kubectl get etcd kv -o "jsonpath={$1}"; }
change() { kubectl patch etcd kv --type=merge -p "{\"spec\":$1}"; }
secret() { kubectl get secret "$1" -o "go-template={{index .data \"$2\" | base64decode}}"; }
equal() { [ "$1" = "$2" ] || { echo "got '$1' instead of '$2': $(field .status.message)" >&2; return 1; }; }
phase_is() { equal "$(field .status.phase)" "$1"; }
reason_is() { equal "$(field ".status.conditions[?(@.type==\"$1\")].reason")" "$2"; }
members_are() { equal "$(field '.status.memberStatuses[*].name')" "$*"; }

# Only the checklist's cluster has a bucket, and only it has TLS.
has_tls() { [ -n "$endpoint" ]; }

copy_certificates() {
  has_tls || return 0
  for file in ca.crt tls.crt tls.key; do secret kv-operator-tls $file > $file; done
  for file in gateway.crt gateway.key; do secret kv-connection $file > $file; done
}

# etcdctl as root, through the Service or at the pod in $member.
client() {
  if has_tls; then set -- --cacert=ca.crt --cert=tls.crt --key=tls.key "$@"; fi
  etcdctl --endpoints="${member:+$member.}kv$([ -n "$member" ] || echo -client).$namespace.svc:2379" "$@"
}

has_greeting() { equal "$(client "$@" get greeting --print-value-only)" hello; }
id_of() { member=kv-0000 client member list | grep " $1," | cut -d, -f1; }
status_of() { member=$1 client endpoint status -w fields | sed -n "s/^\"$2\" : //p" | head -1; }

# etcdctl cannot raise an alarm, but the JSON API can.
raise_corrupt_alarm() {
  alarm="{\"action\":\"ACTIVATE\",\"alarm\":\"CORRUPT\",\"memberID\":\"$(status_of "$1" MemberID)\"}"
  url=http://kv-client.$namespace.svc:2379/v3
  set -- -fsS --max-time 20 --noproxy '*'
  if has_tls; then
    url=https${url#http}
    set -- "$@" --cacert ca.crt --cert gateway.crt --key gateway.key
    login=$(curl "$@" "$url/auth/authenticate" -d "{\"name\":\"root\",\"password\":\"$(secret kv-root password)\"}")
    set -- "$@" -H "Authorization: $(echo "$login" | sed 's/.*"token": *"\([^"]*\)".*/\1/')"
  fi
  curl "$@" "$url/maintenance/alarm" -d "$alarm"
}

# s3 METHOD PATH [BODY]
s3() {
  curl -fsS --max-time 20 --noproxy '*' --aws-sigv4 aws:amz:us-east-1:s3 --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" \
    -H "x-amz-content-sha256: $(printf %s "$3" | sha256sum | cut -d' ' -f1)" -H 'Content-Type: application/xml' \
    -X "$1" "${endpoint:?}/etcd-backups$2" ${3:+--data-binary "$3"}
}

manifests() { s3 GET '' | grep -o '<Key>[^<]*/manifest-[^<]*' | cut -c6-; }
