# Takes one backup now. Set your cluster's name, and use `kubectl create`: each call takes another backup.
# `kubectl get etcdbackup` shows when it is stored.
apiVersion: etcd.coreos.com/v1beta1
kind: Backup
metadata:
  generateName: now-
spec:
  clusterName: example-with-backups
