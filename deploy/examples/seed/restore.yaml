# A manifest for the 2017 CoreOS operator, kept to test compatibility. For a new cluster, use ../production.yaml.
# A new cluster that begins with the newest backup of another one.
apiVersion: "etcd.coreos.com/v1beta1"
kind: "Cluster"
metadata:
  name: "example-etcd-cluster-restored"
spec:
  size: 3
  # Added, because the clients of 2017 have no certificates.
  TLS: {enabled: false}
  backup:
    maxBackups: 5
    storageType: "PersistentVolume"
    pv:
      volumeSizeInMB: 512
  restore:
    backupClusterName: "example-etcd-cluster-with-backup"
    storageType: "PersistentVolume"
