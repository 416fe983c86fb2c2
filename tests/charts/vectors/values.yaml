# With an image that has etcdctl, a pod writes one key.
client: {image: "", nodeSelector: {}}

externalEtcd: {enabled: false, endpoints: []}

etcd:
  enabled: true
  name: etcd
  replicaCount: 3
  service: {type: ClusterIP, port: 2379, peerPort: 2380}
  image: {repository: milvusdb/etcd, tag: 3.5.25-r1, pullPolicy: IfNotPresent}
  persistence: {enabled: true, size: 10Gi, accessMode: ReadWriteOnce, storageClass: null}
  autoCompactionMode: revision
  autoCompactionRetention: "1000"
  extraEnvVars:
    - {name: ETCD_QUOTA_BACKEND_BYTES, value: "4294967296"}
    - {name: ETCD_HEARTBEAT_INTERVAL, value: "500"}
    - {name: ETCD_ELECTION_TIMEOUT, value: "2500"}
  auth:
    client: {secureTransport: false}
    rbac: {enabled: false, create: false}
    token: {enabled: false}
  pdb: {create: false}
  livenessProbe: {enabled: true, timeoutSeconds: 10}
  readinessProbe: {enabled: true, timeoutSeconds: 10, periodSeconds: 20}
