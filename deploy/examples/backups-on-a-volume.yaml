# Backups every 30 minutes on a volume that outlives the cluster.
# This example shows only the backup policy. For real data, start from production.yaml.
apiVersion: etcd.coreos.com/v1beta1
kind: Cluster
metadata:
  name: example-with-backups
spec:
  size: 3
  backup:
    pv:
      volumeSizeInMB: 10240
      # Use a class with the reclaimPolicy Retain. With Delete, the backups are deleted together with the namespace or
      # the PersistentVolumeClaim.
      # storageClassName: retained
