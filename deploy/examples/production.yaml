# The recommended setup for real data: TLS, volumes, members in separate zones, and a bucket with a change log and
# backups that are encrypted and proven by a daily drill. Before you apply it:
#   1. Run `age-keygen -o escrow.txt`, keep that file outside Kubernetes, and put its public key under escrow.
#   2. Create the bucket in another region, and fill in its name and credentials. Add its region, or the endpoint of
#      a store other than Amazon's.
# docs/production.md has the whole checklist.
apiVersion: v1
kind: Secret
metadata:
  name: far-credentials
  annotations:
    # Without this Secret, a Cluster that Argo CD or Flux has kept could store no backup.
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
stringData:
  AWS_ACCESS_KEY_ID: FILL-IN
  AWS_SECRET_ACCESS_KEY: FILL-IN
---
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
