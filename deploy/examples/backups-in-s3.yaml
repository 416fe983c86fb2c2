# Backups every hour into a bucket, at Amazon or at any store that speaks S3 outside this Kubernetes.
# Fill in the keys and the endpoint; leave endpoint out for Amazon. The cluster starts once the bucket answers.
# This example shows only the backup policy. For real data, start from production.yaml.
apiVersion: v1
kind: Secret
metadata:
  name: backup-credentials
stringData:
  credentials: |
    [default]
    aws_access_key_id = FILL-IN
    aws_secret_access_key = FILL-IN
---
apiVersion: etcd.coreos.com/v1beta1
kind: Cluster
metadata:
  name: example-with-backups-in-s3
spec:
  size: 3
  backup:
    s3:
      bucket: etcd-backups
      prefix: production
      endpoint: https://minio.example.com:9000
      # Says that the endpoint would outlast this Kubernetes. Without that, the status cannot promise a rebuild.
      site: Outside
      region: us-east-1
      credentialsSecret: backup-credentials
    schedule: "0 * * * *"
    timeZone: Europe/Berlin
    retention:
      keepLast: 5
      keepDaily: 14
      keepMonthly: 6
    rpo: 3h
