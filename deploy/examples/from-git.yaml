# The Cluster of production.yaml, for Git. With spec.restore, it starts empty the first time, and restores the latest
# data whenever the Cluster, its namespace or all of Kubernetes was lost. Before you commit it:
#   1. Fill in the escrow key and the bucket, as production.yaml says.
#   2. Let your secret manager supply the Secret far-credentials, with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
#      Copy the Cluster's annotations sync-options and prune to whatever creates it from Git, such as an ExternalSecret.
#      Otherwise the Cluster can outlive that Secret, and then stores no backup.
# After a loss, the restore waits until you bring back the backup key and the client CA with the escrow key.
# docs/rebuild.md has the steps.
#
# For a restore that needs nobody, replace `encryption` with {keySecret: kv-key}, and let your secret manager supply
# that Secret too, with key.txt from `age-keygen -o key.txt`. A rebuild then generates a new CA and new passwords, so
# clients must read them from the Secret kv-connection.
apiVersion: etcd.coreos.com/v1beta1
kind: Cluster
metadata:
  name: kv
  annotations:
    # Kubernetes refuses to delete this Cluster, once you have applied deploy/deletion-protection.yaml.
    etcd.coreos.com/deletion-protection: "true"
    # Argo CD and Flux keep the Cluster if it is removed from Git.
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
    # Flux keeps what you add with kubectl, such as spec.paused or an approval.
    kustomize.toolkit.fluxcd.io/ssa: merge
spec:
  size: 3
  # Users and passwords in addition to certificates. Clients find theirs in the Secret NAME-connection.
  # auth: {enabled: true}
  pod:
    # Memory for a full database of 2Gi plus 512Mi, and more CPU than the backup sidecar. On an existing cluster, a
    # change restarts the members one by one, and is rolled back if a pod does not fit.
    resources: {requests: {cpu: 500m, memory: 2560Mi}}
    # Members prefer separate nodes by default. With three or more nodes, require it before you create the cluster:
    # antiAffinity: true
    # ScheduleAnyway also works on nodes without zones, and lets a member be replaced while a zone is down.
    topologySpreadConstraints:
      - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}
  storage:
    # The members' volumes stay if the Cluster is deleted, even after a final backup.
    keep: true
  backup:
    # Unlike a volume, a bucket lets the sidecar leave a dead node or zone.
    s3: {bucket: etcd-backups, credentialsSecret: far-credentials}
    retention: {keepLast: 10, keepDaily: 30}
    encryption:
      # Not a valid key: no backup is taken until you replace it.
      escrow: [age1REPLACE-WITH-THE-PUBLIC-KEY-THAT-AGE-KEYGEN-HAS-PRINTED---]
      # Clients' certificates and passwords stay valid if the cluster is rebuilt from the bucket.
      includeSecrets: true
    # Recommended: a copy in another account, or object lock on the first bucket.
    # copy:
    #   s3: {bucket: etcd-backups-copy, credentialsSecret: copy-credentials}
    drill: {rto: 2m}
  restore:
    backupClusterName: kv
    # Change this to Wait after the first backup, because a wrong prefix or namespace looks like a first installation.
    ifNoBackup: StartEmpty
