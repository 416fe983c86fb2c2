# Three members with volumes and TLS, and backups with a change log on another volume. Clients connect with the Secret
# example-connection. For real data, use a bucket, as production.yaml does.
apiVersion: etcd.coreos.com/v1beta1
kind: Cluster
metadata:
  name: example
spec:
  size: 3
  backup:
    pv: {volumeSizeInMB: 10240}
    # Restores the newest backup on trial every day, and compares the result with the cluster.
    drill: {}
