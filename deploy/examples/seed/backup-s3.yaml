# A manifest for the 2017 CoreOS operator, kept to test compatibility. For a new cluster, use ../production.yaml.
# Backups in the bucket that the operator was started with.
apiVersion: "etcd.coreos.com/v1beta1"
kind: "Cluster"
metadata:
  name: "example-etcd-cluster-with-s3-backup"
spec:
  size: 3
  # Added, because the clients of 2017 have no certificates.
  TLS: {enabled: false}
  backup:
    backupIntervalInSecond: 1800
    maxBackups: 5
    storageType: "S3"
    s3: {}
    cleanupBackupsOnClusterDelete: true
