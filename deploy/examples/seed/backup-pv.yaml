# A manifest for the 2017 CoreOS operator, kept to test compatibility. For a new cluster, use ../production.yaml.
# Backups on a persistent volume that outlives the cluster.
apiVersion: "etcd.coreos.com/v1beta1"
kind: "Cluster"
metadata:
  name: "example-etcd-cluster-with-backup"
spec:
  size: 3
  # Added, because the clients of 2017 have no certificates.
  TLS: {enabled: false}
  backup:
    backupIntervalInSecond: 300
    maxBackups: 5
    storageType: "PersistentVolume"
    pv:
      volumeSizeInMB: 512
    cleanupBackupsOnClusterDelete: false
