# How the runbook's commands are tested. outages.rs describes the fields, and checks.sh has the functions.
repairs:
  - A deletion hangs
  - A volume holds other data
  - Copy a member's database
  - etcd has gone back
  - Members added by hand
  - Members have different data
  - Members use an expired certificate
  - Recover without a backup policy
  - Split brain
  - The backup volume is being deleted
  - The backups were deleted
  - The old members were deleted
  - The status lists a removed voter

elsewhere:
  If the zone had a majority: nodes/zone_loss.rs
  When the zone returns: nodes/zone_loss.rs
  The old members were deleted: adoption/manual.rs

scenarios:
  backups:
    spec: {}
    steps:
      - &start
        until: phase_is Running; copy_certificates; client put greeting hello
      - paste: [Runbook, set-context]
        fill: {NAMESPACE: $namespace}
      - paste: [Runbook, etcd status]
        prints: [kv-0000]
      - paste: [Runbook, get clusters.etcd -o wide]
        prints: [MESSAGE, 3/3]
      - paste: [Runbook, describe]
        prints: ["Conditions:", "[pod/etcd-operator-"]
      - paste: [Run etcdctl, endpoint status]
        prints: [kv-0000, kv-0001, kv-0002]
      - paste: [Reasons and Events, conditions]
        prints: [Available=True]
      - paste: [EtcdBackupUnknown, describe]
        prints: [kv-backup-sidecar-]
      - paste: [EtcdOperatorAbsent, leases]
        prints: [HOLDER]
      - paste: [Backups fail, BackupHealthy]
        prints: [backup]
      # Other scenarios share the nodes and the operator, so these only show what they would change.
      - paste: [A zone is down, delete pod]
        fill: {NODE: "$(kubectl get pod -l app=etcd_backup_tool -o jsonpath='{.items[0].spec.nodeName}') --dry-run=client"}
        prints: [kv-backup-sidecar-]
      - paste: [Most nodes are dead, taint]
        fill: {NODE: n1 --dry-run=client}
        prints: [node/n1]

      - only: Readme
        run: |
          kubectl get pvc kv-pvc -o jsonpath='{.spec.volumeName}' > volume
          kubectl delete pvc kv-pvc --wait=false
        until: reason_is BackupHealthy VolumeGoing
      - only: Readme
        paste: [The backup volume is being deleted, Retain]
        until: |
          equal "$(kubectl get pvc kv-pvc -o jsonpath='{.spec.volumeName}')" "$(cat volume)"
          reason_is BackupHealthy BackedUp
          kubectl patch pv "$(cat volume)" -p '{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}'

      - only: Checklist
        run: |
          s3 PUT '?versioning=' '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
          kubectl etcd backup kv
          manifests | sort | tail -1 | grep . > deleted
          s3 DELETE "/$(cat deleted)"
          ! manifests | grep -Ff deleted
      - only: Checklist
        paste: [The backups were deleted, undelete]
        fill: {shop: $namespace, "s3://etcd-backups": '"s3://etcd-backups?region=us-east-1&endpoint=$endpoint"'}
        prints: [undeleted]
        until: manifests | grep -Ff deleted

      # volumes/reverted.rs shows what these commands do to a store with two timelines.
      - paste: [etcd has gone back, --name present]
        fill: {--backup present: --backup present --yes}
        until: equal "$(field .status.recoveries)" 1; has_greeting

      - run: |
          kubectl patch etcd kv --type=merge -p '{"metadata":{"finalizers":["example.com/never"]}}'
          kubectl delete etcd kv --wait=false
        paste: [A deletion hangs, finalizers]
        until: equal "$(kubectl get etcd -o name)" ''

  crash:
    spec: {size: 1, backup: null}
    steps:
      - *start
      # One byte of the write-ahead log changes, in a record that is not the last.
      - run: |
          client put farewell goodbye
          volume=$(kubectl get pvc data-kv-0000 -o jsonpath='{.spec.volumeName}')
          wal=$(ls "$(kubectl get pv "$volume" -o jsonpath='{.spec.local.path}')"/data/member/wal/*.wal)
          printf X | dd of="$wal" bs=1 conv=notrunc seek="$(grep -abo greeting "$wal" | head -1 | cut -d: -f1)"
          kubectl delete --now pod kv-0000
        until: test "$(kubectl get pod kv-0000 -o jsonpath='{.status.containerStatuses[0].restartCount}')" -ge 2
      - paste: [Copy a member's database, debug]
      - paste: [Copy a member's database, fetch]
      - run: |
          root=$(! has_tls || echo ',"auth":{"rootSecret":"kv-root"}')
          echo "{\"apiVersion\":\"etcd.coreos.com/v1beta1\",\"kind\":\"Cluster\",\"metadata\":{\"name\":\"kv-new\"},\"spec\":$(field .spec)}" > copy.yaml
          kubectl patch --local -f copy.yaml --type=merge -o yaml -p "{\"spec\":{\"backup\":{\"pv\":{\"volumeSizeInMB\":64}}$root}}" > kv-new.yaml
        paste: [Copy a member's database, --from-file]
        fill: {snapshot.db: snapshot.db --yes}
        until: equal "$(kubectl etcd ctl kv-new -- get farewell h --print-value-only | xargs)" 'goodbye hello'

  members:
    spec: {}
    steps:
      - *start
      # The members agree, so a running operator would not leave the decision to the reader.
      - &pause
        run: change '{"paused":true}'
        until: phase_is Paused
      - run: raise_corrupt_alarm kv-0001
        paste: [etcd is frozen, alarm list]
        prints: [CORRUPT]
      - paste: [Members have different data, hashkv]
        prints: [HASH, kv-0000, kv-0001, kv-0002]
      - paste: [Members have different data, member remove]
        fill: {ID: $(id_of kv-0002)}
        prints: [removed from cluster]
      - paste: [Members have different data, disarm]
        until: client put greeting hello
      - run: change '{"paused":false}'
        until: members_are kv-0000 kv-0001 kv-0003; phase_is Running

      - paste: [Declare data lost, delete]
        until: members_are kv-0000 kv-0003 kv-0004; phase_is Running; has_greeting

      - only: Readme
        run: client user add root:plum; client user grant-role root root; client auth enable
        until: reason_is Degraded AuthRequired
      - only: Checklist
        run: echo plum | client user passwd root --interactive=false
      - paste: [The operator is locked out, rootSecret]
        fill: {PASSWORD: plum}
        until: reason_is Degraded MembersHealthy; kubectl etcd ctl kv -- user list
      - only: Readme
        paste: [The operator is locked out, auth disable]
        fill: {--user=root: "--user=root:plum"}
        until: has_greeting

  quorum:
    spec: {recovery: {quorumLoss: Manual}}
    steps:
      - *start
      # Otherwise the operator could replace one member before the other has stopped.
      - *pause
      - run: kubectl delete --now pvc/data-kv-0001 pod/kv-0001 pvc/data-kv-0002 pod/kv-0002
        paste: [Most nodes are dead, get nodes]
        prints: [kv-0000]
      - paste: [Recover without a backup policy, snapshot save]
        until: etcd-backup-sidecar verify --file kv-0000.db; grep -q greeting kv-0000.db
      - run: |
          row=$(field '.status.memberStatuses[2]' | sed s/kv-0002/kv-0009/g)
          kubectl patch etcd kv --subresource=status --type=json -p "[{\"op\":\"add\",\"path\":\"/status/memberStatuses/-\",\"value\":$row}]"
        paste: [The status lists a removed voter, member list]
        prints: ["started, kv-0002", kv-0009]
      - paste: [The status lists a removed voter, INDEX]
        fill: {INDEX: "3"}
        until: members_are kv-0000 kv-0001 kv-0002
      - run: change '{"paused":false}'
        until: field '.status.records.questions[*].choices[*].annotations' | grep kv-0001,kv-0002
      - paste: [Approve a recovery, resolve]
      - paste: [Most nodes are dead, condition=Available]
        until: equal "$(field .status.recoveries)" 1; has_greeting

  space:
    spec: {etcd: {quotaBackendBytes: 16Mi}}
    steps:
      - *start
      - run: |
          for key in 1 2 3 4; do head -c 1000000 /dev/zero | client put old/$key; done
          client del --prefix old/
          client put greeting hello
        paste: [The database is nearly full, compact]
        fill: {REVISION: $(status_of kv-0000 Revision)}
        until: client put greeting hello; test "$(status_of kv-0000 DBSizeInUse)" -lt 2000000
      - paste: [The database is nearly full, defrag]
        until: test "$(status_of kv-0000 DBSize)" -lt 2000000

      # The operator makes room for as long as defragmentation helps.
      - until: |
          while head -c 500000 /dev/zero | client put overwritten; do :; done
          field .status.message | grep 'kubectl etcd resolve'
      - paste: [The database is full, resolve]
        until: client put greeting hello; reason_is Degraded MembersHealthy
      - until: |
          while head -c 500000 /dev/zero | client put "fill/$(date +%s%N)"; do :; done
          field .status.message | grep 'delete keys, or raise spec.etcd.quotaBackendBytes'
      - paste: [The database is full, usage]
        prints: [fill]
      - paste: [A member's disk is full, volumeClaimTemplate]
        fill: {20Gi: 10Gi}
      - paste: [A member's disk is full, get pvc]
        prints: [data-kv-0000]
      # As in kind, these volumes cannot expand.
      - only: Readme
        until: reason_is StorageReady VolumeNotGrown
      - only: Readme
        paste: [A member's disk is full, delete pvc]
        until: members_are kv-0001 kv-0002 kv-0003; kubectl get etcd kv | grep 3/3
      - only: Readme
        paste: [A member's disk is full, delete pvc]
        fill: {kv-0000: kv-0001}
        until: members_are kv-0002 kv-0003 kv-0004; kubectl get etcd kv | grep 3/3
      - only: Readme
        paste: [A member's disk is full, delete pvc]
        fill: {kv-0000: kv-0002}
        until: members_are kv-0003 kv-0004 kv-0005; kubectl get etcd kv | grep 3/3
      - paste: [The database is full, quotaBackendBytes]
        until: |
          equal "$(kubectl get pods -l etcd_node -o yaml | grep -c -e '- --quota-backend-bytes=4294967296')" 3
          reason_is Degraded MembersHealthy
          head -c 1000000 /dev/zero | client put more
          has_greeting

      - paste: [Backups fail, etcd backup]
        until: reason_is BackupHealthy BackedUp
      # This volume cannot expand either, so the step shows only that the change is accepted.
      - only: Readme
        paste: [The store is full, volumeSizeInMB]
        until: equal "$(field .spec.backup.pv.volumeSizeInMB)" 20480
