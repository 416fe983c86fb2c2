#!/bin/bash
# Lets a sidecar write a sample from a new etcd, and records what etcd held. See README.md.
# Usage: record.sh SIDECAR once|follow|serve|standalone|import FOLDER
# It needs etcd, etcdctl, openssl and curl on PATH, and the ports 2379 to 2382 of 127.0.0.77.
set -euo pipefail

sidecar=$(realpath "$1") mode=$2 golden=$(dirname "$(realpath "$0")")
mkdir "$3"
sample=$(realpath "$3") work=$(mktemp -d) host=127.0.0.77
trap 'kill $(jobs -p); wait; rm -r "$work"' EXIT
cd "$work"
export ETCD_BACKUP_STORE=file://$sample ETCD_BACKUP_CLUSTER=kv ETCDCTL_ENDPOINTS=http://$host:2379

await() {
    for _ in $(seq 300); do
        if "$@" >/dev/null 2>&1; then return; fi
        sleep 0.2
    done
    echo "timed out: $*" >&2
    return 1
}

# Runs a command of etcdctl that makes one revision, and records all keys.
change() {
    etcdctl "$@" >/dev/null
    etcdctl get --prefix '' --write-out json >>"$sample/etcd.jsonl"
}

revision() { etcdctl get / --write-out fields | sed -n 's/^"Revision" : //p'; }
ids() { "$sidecar" list | grep -oE '^[0-9a-f]{16}-[0-9TZ]{16}'; }
is_logged() { [[ $("$sidecar" list) == *" to $(revision)"* ]]; }
api() { curl -fsS --cacert ca.crt --cert tls.crt --key tls.key --resolve "kv:2381:$host" -X "$1" "https://kv:2381/v1/$2" "${@:3}"; }

start_writer() {
    local policy='{"backupIntervalInSecond": 86400, "maxBackups": 9, "changeLog": {"maxLoss": "1s"}}'
    case $mode in
    follow) "$sidecar" follow --max-loss 1s & ;;
    serve)
        local request=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
        "${request[@]}" -subj /CN=ca -keyout ca.key -out ca.crt
        "${request[@]}" -subj /CN=kv -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key \
            -addext subjectAltName=DNS:kv -addext basicConstraints=CA:false
        cat >config.json <<END
{"cluster": {"namespace": "shop", "name": "kv", "uid": "0e1f-77"}, "spec": {"size": 1}, "policy": $policy,
 "store": "$ETCD_BACKUP_STORE", "endpoints": ["$ETCDCTL_ENDPOINTS"], "provenance": {"start": {"kind": "empty"}}}
END
        env -u ETCD_BACKUP_STORE -u ETCD_BACKUP_CLUSTER -u ETCDCTL_ENDPOINTS \
            "$sidecar" serve --config config.json --tls-dir . --listen $host:2381 --health-listen $host:2382 &
        ;;
    standalone)
        echo "$policy" >policy.json
        printf quince >token
        export ETCD_BACKUP_KEY_FILE=$golden/encrypted/key.txt
        sealed=(--attach token=token --escrow "$(grep -oE 'age1\w+' "$golden/escrowed/escrow.txt")")
        "$sidecar" serve --standalone --policy policy.json --health-listen $host:2382 "${sealed[@]}" &
        ;;
    esac
    writer=$!
    await ids
}

back_up() {
    case $mode in
    import) ;;
    once) "$sidecar" once ;;
    serve) await is_logged && api POST backupnow ;;
    *) await is_logged && "$sidecar" once "${sealed[@]}" ;;
    esac
}

env -u ETCDCTL_ENDPOINTS etcd --name fig --log-level panic --initial-cluster fig=http://$host:2380 \
    --listen-client-urls http://$host:2379 --advertise-client-urls http://$host:2379 \
    --listen-peer-urls http://$host:2380 --initial-advertise-peer-urls http://$host:2380 &
await etcdctl endpoint health
sealed=() writer=

change put /fig green
case $mode in once | import) back_up ;; *) start_writer ;; esac
change put /plum/blue 1
printf '\0\377\n' | change put /binary
back_up
change put /fig ripe
printf '\nput /plum/red 2\nput /empty ""\ndel /binary\n\n\n' | change txn
back_up
change put /leased here --lease "$(etcdctl lease grant 86400 | cut -d' ' -f2)"
change del --prefix /plum/
if [[ $mode != import ]]; then etcdctl compact --physical 5; fi
back_up

if [[ $mode == import ]]; then
    etcdctl snapshot save kv.db
    "$sidecar" import kv.db --cluster kv
fi
mapfile -t backups < <(ids)
if [[ $mode == serve ]]; then
    api PUT "backups/${backups[2]}/keep"
    api PUT "backups/${backups[1]}/drill" --json '{"verdict": "disproven", "problem": "the key /fig differs"}'
    api PUT "backups/${backups[0]}/drill" --json '{"verdict": "proven"}'
elif [[ $writer ]]; then
    "$sidecar" prune --max-backups 0 --keep "${backups[2]}"
fi
"$sidecar" verify "${backups[0]}"

# Only the change log has these.
if [[ $writer ]]; then
    change put /plum/blue again
    change del /fig
    await is_logged
    kill "$writer"
    wait "$writer"
fi
