{{- /*
The steps of a restore, for the notes, for the manual (`cargo xtask manifests`), and for `kubectl etcd restore`, which
replaces `--at latest` by a revision. The text is Markdown. Each command is one line that begins with five spaces, and
tests run those lines. The manual replaces the first two paragraphs by a link to docs/kubeadm.md#before-you-start, so
change that section together with them.
*/}}
{{- define "etcd-backup.restoreSteps" -}}
{{- $s := include "etcd-backup.settings" . | fromJson }}
{{- $store := include "etcd-backup.shellWord" $s.store }}
{{- $selection := printf "--cluster %s%s --at latest" $s.name (ternary " --key-file key.txt" "" $s.encryption.enabled) }}
{{- $_ := set $s "proxyPrefix" (include "etcd-backup.proxyPrefix" $s.storeProxy) }}
{{- $_ := set $s "fetch" (printf "%setcd-backup-sidecar fetch --store %s --namespace _ %s" $s.proxyPrefix $store $selection) }}
{{- $_ := set $s "run" (printf "%setcd-restore-init run --from %s %s" $s.proxyPrefix $store $selection) -}}
Set the store's credentials as environment variables. You also need {{ if $s.encryption.enabled }}key.txt and {{ end }}
{{- eq $s.preset "kubeadm" | ternary "the binaries etcd-backup-sidecar and etcd-restore-init" "the binary etcd-backup-sidecar" }}.
{{- if hasPrefix "file:" $s.store }}
Mount the store's volume at the same path as in the pod.
{{- end }}
{{- with $s.proxyPrefix }}
The commands use the same proxy as the pod. Leave its variables out on a machine that reaches the store directly.
{{- if contains "@" . }}
Set the shell variable PROXY_LOGIN to the proxy's USER:PASSWORD, percent-encoded.
{{- end }}
{{- if $s.storeProxy.ca }}
Save the proxy's CA certificate as proxy-ca.crt.
{{- end }}
{{- end }}
{{- with $s.copy.store }}
If that store is lost, use the second one, with its own credentials: {{ include "etcd-backup.shellWord" . }}
{{- end }}

Use one shell on each machine, and stop if a command fails. If etcd still runs, the writes that it accepts after you
download the backup are not restored.

{{ if eq $s.preset "kubeadm" }}{{ include "etcd-backup.restoreKubeadm" $s }}
{{- else if eq $s.preset "talos" }}{{ include "etcd-backup.restoreTalos" $s }}
{{- else if eq $s.preset "none" }}{{ include "etcd-backup.restoreFile" $s }}
{{- else }}{{ include "etcd-backup.restoreRancher" $s }}
{{- end }}

   Then check that backups have resumed, with `kubectl etcd -n {{ $s.namespace }} status {{ $s.name }}`.
{{- end }}

{{- /* Takes a text, and quotes it for a POSIX shell. */}}
{{- define "etcd-backup.shellWord" -}}
'{{ replace "'" "'\\''" . }}'
{{- end }}

{{- /* Takes the step that has raised the revision. The old data and an empty etcd both have a lower one. */}}
{{- define "etcd-backup.checkKubernetes" -}}
Check the result. The nodes must become Ready. If resourceVersion is below the raised revision that step {{ . }} has
   printed, this API server does not use the restored data.

     kubectl get nodes
     kubectl get --raw '/api/v1/namespaces?limit=1' | grep -o '"resourceVersion":"[0-9]*"' | head -n 1
{{- end }}

{{- /* The new data is written inside the data directory, because that may be a mount point. */}}
{{- define "etcd-backup.restoreKubeadm" -}}
Work as root. To try again, start at step 2.

1. Only if all control-plane machines are lost: {{ if .attachKeys }}write the old keys to the first new one.

     {{ .fetch }} --files-to /etc/kubernetes/pki
{{- if and .encryptionConfig (ne .encryptionConfig "/etc/kubernetes/pki/encryption-config.yaml") }}
     install -D -m 600 /etc/kubernetes/pki/encryption-config.yaml {{ include "etcd-backup.shellWord" .encryptionConfig }}
{{- end }}
{{ else }}put your copies of the CAs and of sa.key and sa.pub into /etc/kubernetes/pki
   on the first new one, and the encryption configuration if you had one. The backups do not contain them.
{{- end }}
   Run `kubeadm init --config kubeadm.yaml` with the old cluster's configuration, and go on with that node alone.

2. On every control-plane node, read etcd's data directory and member from its manifest.

     export KUBECONFIG=/etc/kubernetes/admin.conf
     manifest=/etc/kubernetes/manifests/etcd.yaml; [ -e $manifest ] || manifest=/etc/kubernetes/stopped/etcd.yaml
     field() { kubectl patch --local -f $manifest -p '{}' -o jsonpath="$1"; }
     flag() { field '{.spec.containers[0].command[*]}' | tr ' ' '\n' | sed -n "s/^--$1=//p" | tail -n 1; }
     mount=$(field '{..volumeMounts[?(@.name=="etcd-data")].mountPath}')
     volume=$(field '{..volumes[?(@.name=="etcd-data")].hostPath.path}')
     data=$(realpath -m "$(echo "$(flag data-dir)/" | sed -n "s|^${mount%/}/|${volume:?}/|p")")
     name=$(flag name); members=$name=$(flag initial-advertise-peer-urls)
     mkdir -p -m 700 "${data:?is not in the volume etcd-data}" && rm -rf "$data/restored" && echo "$data $members"

3. On the first node only, restore beside the present data. This checks the backup, and stops nothing.
   With several nodes, first list all that step 2 has printed: `members=cp-1=https://10.0.0.1:2380,cp-2=...`.

     {{ .run }} --data-dir "${data:?}/restored" --name "$name" --initial-cluster "$members" --initial-cluster-token "restored-$(date +%s)"

   It prints a command for each other node. Run it there, with `--data-dir "$data/restored"` if that path differs.
{{- if .proxyPrefix }}
   Put the proxy's variables before it, as above.
{{- end }}

4. On every control-plane node, stop the control plane and swap the data. The old data stays, as `member.~1~` and so on.

     ls -d "${data:?}/restored/member" && mkdir -p /etc/kubernetes/stopped && find /etc/kubernetes/manifests/ -name '*.yaml' -exec mv -t /etc/kubernetes/stopped {} +
     until sockets=$(ss -Hltnp) && ! echo "$sockets" | grep -qE '"(etcd|kube-apiserver)"'; do sleep 1; done
     mv -T --backup=numbered "${data:?}/restored/member" "$data/member" && rm -r "$data/restored"

5. Once all nodes have finished step 4, start the control plane on each.

     mv /etc/kubernetes/stopped/*.yaml /etc/kubernetes/manifests && rmdir /etc/kubernetes/stopped

6. On every control-plane node, wait for the API server. Then restart the kubelet, so that it registers its Node again.

     timeout 300 sh -c 'until kubectl get --raw /readyz; do sleep 2; done'
     systemctl restart kubelet

7. Only after step 1: the restore has discarded this node's label, its taint and the join token. Create them again, and
   delete the Nodes that no longer exist (LOST_NODES), if any. Then join the other control-plane nodes.

     kubeadm init phase mark-control-plane --config kubeadm.yaml
     kubectl delete node --ignore-not-found LOST_NODES
     kubeadm token create --print-join-command

8. {{ include "etcd-backup.checkKubernetes" 3 }}
{{- end }}

{{- /*
In k3s's pkg/cli/server/server.go, a reset refuses a server URL, and does not accept --token-file on a new machine. A flag
overrides the configuration file. In pkg/cluster/bootstrap.go, a server with neither data nor a URL founds a cluster.
Stopping RKE2's unit leaves etcd running, because it has KillMode=process. In pkg/nodepassword, a name is bound to the
password of its first machine, by a Secret that is deleted with the Node.
*/}}
{{- define "etcd-backup.restoreRancher" }}
{{- $isK3s := eq .preset "k3s" }}
{{- $unit := ternary "k3s" "rke2-server" $isK3s }}
{{- $certificates := clean .tls.hostFolder }}
{{- $data := hasSuffix "/server/tls/etcd" $certificates | ternary (trimSuffix "/server/tls/etcd" $certificates) (print "/var/lib/rancher/" .preset) }}
{{- $dropIns := printf "/etc/rancher/%s/config.yaml.d" .preset -}}
Work as root. The first server may be any server that runs etcd. To try again, start at step 1.

1. Only if the first server is a new machine: install the same version of {{ .preset }} with the old configuration, and do not
   start it. It needs the old server token. {{ if .attachKeys }}If the configuration has a token, it must be this one.

     {{ .fetch }} --files-to /root/{{ .name }}-keys
{{- else }}The backups do not contain it, so put your copy into /root/{{ .name }}-keys/token.
{{ end }}
     {{ upper .preset }}_TOKEN=$(cat /root/{{ .name }}-keys/token) && export {{ upper .preset }}_TOKEN

2. On the first server, download the data. This checks the backup, and stops nothing.

     {{ .fetch }} --force -o /root/{{ .name }}.db

3. On every server, name its data directory, and stop {{ .preset }}{{ if not $isK3s }} with all pods{{ end }}.

     data={{ include "etcd-backup.shellWord" $data }}
     {{ ternary "systemctl stop k3s" "RKE2_DATA_DIR=$data rke2-killall.sh" $isK3s }}

4. On the first server, restore the data and start {{ .preset }}. The reset reads the configuration file, but not the unit.
   So add the flags and variables that `systemctl cat {{ $unit }}` shows, except for the server URL.

     {{ .preset }} server --cluster-reset --cluster-reset-restore-path=/root/{{ .name }}.db --etcd-s3=false --server= --data-dir="${data:?}"
     systemctl start {{ $unit }}

   If step 2 has warned of an alarm, run `etcdctl alarm disarm` in another shell as soon as etcd answers, with the
   certificates in `$data/server/tls/etcd`.

   If this is a new machine with an old NODE_NAME, delete the old node password in another shell as soon as the API server
   answers: `kubectl -n kube-system delete secret NODE_NAME.node-password.{{ .preset }}`.

5. On each other surviving server in turn, move the old data away, and join the address of the FIRST_SERVER. Without that
   address, the server that founded the cluster would start an empty one. If the unit has `--server`, change it there too.

     mkdir -p {{ $dropIns }}
     token=$(cat "${data:?}/server/token") && (umask 077; printf 'server: %s\ntoken: %s\n' https://FIRST_SERVER:{{ ternary 6443 9345 $isK3s }} "$token" > {{ $dropIns }}/zz-rejoin.yaml)
     [ ! -e "${data:?}/server/db" ] || mv -T --backup=numbered "$data/server/db" "$data/server/db.old"
     systemctl start {{ $unit }} && rm {{ $dropIns }}/zz-rejoin.yaml

6. Only if servers or agents were lost, or reinstalled since the backup: delete their Nodes (LOST_NODES), but never that of
   a running server. Otherwise, a new machine with an old name fails with "Node password rejected".

     kubectl delete node --ignore-not-found LOST_NODES

   Then join the new machines as usual.

7. {{ include "etcd-backup.checkKubernetes" 2 }}
{{- end }}

{{- /* Talos's Bootstrap refuses a node that has etcd data, and its recoverFromSnapshot founds a cluster of one. */}}
{{- define "etcd-backup.restoreTalos" -}}
Replace ALL_NODES by the addresses of the control-plane nodes, with commas, and FIRST_NODE by one of them. To try again,
start at step 1.

1. Download the data. This checks the backup, and stops nothing.

     {{ .fetch }} --force -o {{ .name }}.db

2. Wipe etcd on all control-plane nodes. This erases their whole EPHEMERAL partition, so first copy what you need from /var
   with `talosctl cp`, such as local volumes and /var/lib/etcd. Give a new machine the old machine configuration instead.
   Replace PARTITIONS by `EPHEMERAL,ETCD` on Talos 1.14 or newer, where etcd can have its own, and by `EPHEMERAL` before.

     talosctl --nodes ALL_NODES reset --graceful=false --reboot --system-labels-to-wipe=PARTITIONS

3. Repeat this until etcd is in the state Preparing on all of them.

     talosctl --nodes ALL_NODES service etcd

4. Bootstrap exactly one node. The others join it. Each further bootstrap would found a cluster of its own.

     talosctl --nodes FIRST_NODE bootstrap --recover-from={{ .name }}.db

5. Once etcd runs, disarm any alarm from the backup. Then wait until all control-plane nodes are members.

     talosctl --nodes FIRST_NODE etcd alarm disarm
     talosctl --nodes FIRST_NODE etcd members

6. {{ include "etcd-backup.checkKubernetes" 1 }}
{{- end }}

{{- define "etcd-backup.restoreFile" -}}
These steps use etcd's own etcdutl and etcdctl. To try again, start at step 1. They do not apply to Talos, which has
its own in docs/kubeadm.md and with `preset=talos`.

1. Download the data. This checks the backup, and stops nothing. If a lock or leader key has changed hands since the
   moment, it asks you to choose. `--skip-leased` keeps a deposed leader from leading again.

     {{ .fetch }} --force -o {{ .name }}.db
{{- if .attachKeys }}

   If you have lost the attached files too, fetch them.

     {{ .fetch }} --files-to {{ .name }}-keys
{{- end }}

2. Write a folder for each member. Replace ALL_MEMBERS by their names and peer URLs: `a=https://10.0.0.1:2380,b=...`.
   The new token changes the cluster ID. With the old ID, clients such as Patroni reject the restored etcd as stale.

     members=ALL_MEMBERS; token=restored-$(date +%s); rm -rf {{ .name }}.restored
     for member in $(echo "$members" | tr , ' '); do etcdutl snapshot restore {{ .name }}.db --name "${member%%=*}" --initial-advertise-peer-urls "${member#*=}" --initial-cluster "$members" --initial-cluster-token "$token" --data-dir "{{ .name }}.restored/${member%%=*}"; done

3. If etcd runs on machines: copy {{ .name }}.restored to each, and stop all members. Run this as root on each, with the
   MEMBER_NAME, its DATA_DIR, and the ETCD_UID that it runs as. The old data stays, as `member.~1~`. Then start all members.

     mkdir -p -m 700 DATA_DIR && mv -T --backup=numbered {{ .name }}.restored/MEMBER_NAME/member DATA_DIR/member && chown -R ETCD_UID DATA_DIR

4. If etcd is a StatefulSet instead: switch kubectl to its namespace, pause whatever manages it, and stop all members.

     kubectl scale statefulset STATEFULSET --replicas=0
     kubectl wait statefulset STATEFULSET --for=jsonpath='{.status.replicas}'=0 --timeout=5m

   For each member, mount its CLAIM at the same MOUNT_PATH as in etcd's pod, and copy its folder there. The pod runs as
   root. The old data stays, as `restore-*/old`.

     kubectl delete pod etcd-restore --ignore-not-found --now
     kubectl run etcd-restore --image=busybox --overrides='{"spec":{"volumes":[{"name":"data","persistentVolumeClaim":{"claimName":"CLAIM"}}],"containers":[{"name":"copy","image":"busybox","command":["sleep","3600"],"volumeMounts":[{"name":"data","mountPath":"MOUNT_PATH"}]}]}}'
     kubectl wait pod etcd-restore --for=condition=Ready --timeout=5m
     tar -C {{ .name }}.restored/MEMBER_NAME -cf - member | kubectl exec -i etcd-restore -- sh -ec 'mkdir -p DATA_DIR; cd DATA_DIR; new=$(mktemp -d restore-XXXXXX); tar -C $new -xf - member; [ ! -e member ] || mv member $new/old; mv $new/member .; chown -R ETCD_UID .'
     kubectl delete pod etcd-restore --now

   Then start all REPLICAS again.

     kubectl scale statefulset STATEFULSET --replicas=REPLICAS

5. Once etcd answers, disarm any alarm from the backup, and check the result. Give etcdctl your endpoints and credentials.
   All members must be healthy, and have the same cluster ID and at least the raised revision that step 1 has printed.

     etcdctl alarm disarm
     etcdctl endpoint health --cluster
     etcdctl endpoint status --cluster -w fields | grep -E '"(ClusterID|Revision)"'

   Old watches fail with "required revision has been compacted". Restart the clients that do not recover from that.
{{- end }}
