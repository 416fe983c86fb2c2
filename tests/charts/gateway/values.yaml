# With an image that has etcdctl, a pod writes one key.
client: {image: "", nodeSelector: {}}

global: {imagePullSecrets: []}

externalEtcd: {host: [], user: root, existingSecret: "", secretPasswordKey: etcd-root-password}

etcd:
  enabled: true
  replicaCount: 3
  prefix: /gateway
  timeout: 30
  service: {port: 2379}
  image: {registry: docker.io, repository: bitnamilegacy/etcd, tag: latest}
  autoCompactionMode: periodic
  autoCompactionRetention: 1h
  containerSecurityContext: {enabled: false}
  auth:
    client: {secureTransport: false}
    rbac: {create: false, rootPassword: ""}
    tls: {enabled: false, verify: true, sni: "", existingSecret: "", certFilename: "", certKeyFilename: ""}
