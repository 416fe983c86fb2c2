# Three members, each on its own node with a fast disk, spread over zones where possible, with CPU and memory reserved.
# etcd has a larger database, and keeps old revisions for a day. docs/fields.md has the defaults.
# This example takes no backups. For real data, add these settings to production.yaml.
apiVersion: etcd.coreos.com/v1beta1
kind: Cluster
metadata:
  name: example-placement
spec:
  size: 3
  version: 3.6.16
  pod:
    antiAffinity: true
    nodeSelector:
      disk: ssd
    tolerations:
      - key: dedicated
        value: etcd
        effect: NoSchedule
    topologySpreadConstraints:
      - topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
        maxSkew: 1
    resources:
      requests:
        cpu: 500m
        # The database quota plus 512Mi.
        memory: 4608Mi
      limits:
        memory: 8Gi
    securityContext:
      runAsUser: 9000
    etcdEnv:
      - name: ETCD_HEARTBEAT_INTERVAL
        value: "250"
      - name: ETCD_ELECTION_TIMEOUT
        value: "2500"
  etcd:
    quotaBackendBytes: 4Gi
    autoCompactionRetention: 24h
  recovery:
    replaceAfter: 2m
