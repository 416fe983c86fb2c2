# One manifest for Git. It creates an empty cluster the first time, and restores the latest data whenever the Cluster, its
# namespace or all of Kubernetes was lost. Create the bucket, and let your secret manager supply three Secrets:
#   bucket-credentials   AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY
#   kv-key               key.txt, from `age-keygen -o key.txt`
#   kv-password          of type kubernetes.io/basic-auth, with the username root
# Copy the Cluster's annotations sync-options and prune to whatever creates them from Git, such as an ExternalSecret.
# Otherwise the Cluster can outlive its Secrets, and then stores no backup.
# A rebuild generates a new CA and client password, so clients must read them from the Secret kv-connection.
# docs/rebuild.md has the steps.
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
  TLS:
    auto: {}
  auth: {enabled: true, rootSecret: kv-password}
  pod:
    # ScheduleAnyway also works on nodes without zones, and lets a member be replaced while a zone is down.
    topologySpreadConstraints:
      - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}
  storage:
    # The members' volumes stay if the Cluster is deleted.
    keep: true
    volumeClaimTemplate:
      spec:
        resources: {requests: {storage: 10Gi}}
  backup:
    storageType: S3
    s3: {bucket: etcd-backups, credentialsSecret: bucket-credentials}
    maxBackups: 10
    changeLog: {}
    encryption: {keySecret: kv-key}
    drill: {}
  restore:
    backupClusterName: kv
    storageType: S3
    # Change this to Wait after the first backup, because a wrong prefix or namespace looks like a first installation.
    ifNoBackup: StartEmpty
