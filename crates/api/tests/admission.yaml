# What admission does with a Cluster: one entry for each sentence that a person may meet.
# `refused` is a part of the sentence; without it the spec is admitted. `name` is kv if absent.
# With `old` it is a change of a cluster that has members and had that spec; `unserved` says that it never
# served, `runs` is the version that its members run, where that is not yet the one in `old`.
# Read by the unit tests here, which evaluate the rules, and by the scenario on a real API server.

- case: the smallest cluster
  spec: {size: 1}
- case: the largest cluster
  spec: {size: 7}
- case: no members
  spec: {size: 0}
  refused: "size must be 1 to 7; use 3 to survive the loss of one member, or 5 to survive the loss of two. To stop all members and keep the data, set hibernated: true"
- case: too many members
  spec: {size: 8}
  refused: size must be 1 to 7
- case: fewer than no members
  spec: {size: -1}
  refused: size must be 1 to 7

- case: the seed's version, too old to run but a version
  spec: {size: 3, version: 3.1.4}
- case: a version as its tag is written
  spec: {size: 3, version: v3.6.16}
- case: a release candidate
  spec: {size: 3, version: 3.7.0-rc.1}
- case: a fruit
  spec: {size: 3, version: banana}
  refused: version must be a full version with three numbers, such as 3.6.16
- case: a version of two numbers
  spec: {size: 3, version: "3.0"}
  refused: version must be a full version
- case: a number with a leading zero
  spec: {size: 3, version: 3.06.1}
  refused: version must be a full version
- case: build metadata, which a tag cannot carry
  spec: {size: 3, version: 3.6.16+hotfix}
  refused: version must be a full version
- case: an empty version
  spec: {size: 3, version: ""}
  refused: version must be a full version

- case: a repository
  spec: {size: 3, repository: "registry.example:5000/mirror/etcd"}
- case: a repository of one word
  spec: {size: 3, repository: etcd}
- case: an empty repository
  spec: {size: 3, repository: ""}
  refused: "repository must be an image repository without a tag"
- case: a repository with a tag
  spec: {size: 3, repository: "quay.io/coreos/etcd:v3.6.16"}
  refused: "repository must be an image repository without a tag"
- case: a repository with a digest
  spec: {size: 3, version: 3.6.16, repository: "quay.io/coreos/etcd@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
- case: a repository with a tag and a digest
  spec: {size: 3, version: 3.6.16, repository: "registry.example:5000/etcd:v3.6.16@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
- case: a repository with a digest that is cut
  spec: {size: 3, version: 3.6.16, repository: "quay.io/coreos/etcd@sha256:0123"}
  refused: or one with a digest
- case: a repository with a digest and no version
  spec: {size: 3, repository: "quay.io/coreos/etcd@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
  refused: version must be set if repository has a digest

- case: pods with labels, placement and resources
  spec:
    size: 3
    pod:
      labels: {team: storage, example.com/tier: "1"}
      annotations: {Example.com/Contact: anyone at all}
      nodeSelector: {disk: ssd, node-role.kubernetes.io/etcd: ""}
      antiAffinity: true
      resources: {requests: {cpu: 1, memory: 512Mi}, limits: {memory: "1.5Gi"}}
- case: a label of the operator's
  spec: {size: 3, pod: {labels: {etcd_cluster: other}}}
  refused: "app, etcd_*, app.kubernetes.io/* and etcd.coreos.com/* are reserved for the operator: choose other keys"
- case: the label that all objects share
  spec: {size: 3, pod: {labels: {app: mine}}}
  refused: "are reserved for the operator"
- case: a recommended label
  spec: {size: 3, pod: {labels: {app.kubernetes.io/name: mine}}}
  refused: "are reserved for the operator"
- case: the label that tells a cluster from an earlier one
  spec: {size: 3, pod: {labels: {etcd.coreos.com/cluster-uid: mine}}}
  refused: "are reserved for the operator"
- case: a label with a space in its value
  spec: {size: 3, pod: {labels: {team: our own}}}
  refused: keys and values must be Kubernetes labels
- case: a node selector that no node can match
  spec: {size: 3, pod: {nodeSelector: {a b: ssd}}}
  refused: keys and values must be Kubernetes labels
- case: an annotation that tells the guard a lie
  spec: {size: 3, pod: {annotations: {etcd.coreos.com/served: "true"}}}
  refused: "etcd.version and etcd.coreos.com/* are reserved for the operator: choose other keys"
- case: an annotation without a proper name
  spec: {size: 3, pod: {annotations: {a b: c}}}
  refused: keys must be Kubernetes annotation names, such as example.com/team
- case: memory in a unit that is none
  spec: {size: 3, pod: {resources: {limits: {memory: 512mb}}}}
  refused: "must be a quantity, such as 500m for CPU or 512Mi for memory"
- case: quantities as integers, fractions, exponents and with units
  spec: {size: 3, pod: {resources: {requests: {cpu: "0.5", memory: "1e9"}, limits: {cpu: 2, memory: 1.5Gi}}}}
- case: an empty quantity
  spec: {size: 3, pod: {resources: {limits: {cpu: ""}}}}
  refused: must be a quantity

- case: settings of etcd's without a field, with values from elsewhere
  spec:
    size: 3
    pod:
      etcdEnv:
        - {name: ETCD_HEARTBEAT_INTERVAL, value: "250"}
        - {name: ETCD_ELECTION_TIMEOUT, value: "2500"}
        - {name: ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK, value: "true"}
        - name: ETCD_LOG_LEVEL
          valueFrom: {configMapKeyRef: {name: etcd, key: level}}
- case: a variable that is not etcd's
  spec: {size: 3, pod: {etcdEnv: [{name: PATH, value: /bin}]}}
  refused: "names in etcdEnv must be ETCD_ followed by an etcd flag in capitals, such as ETCD_HEARTBEAT_INTERVAL"
- case: a variable for what has a field
  spec: {size: 3, pod: {etcdEnv: [{name: ETCD_AUTO_COMPACTION_RETENTION, value: "1"}]}}
  refused: "this setting has its own field: set quotaBackendBytes, autoCompactionMode, autoCompactionRetention or snapshotCount in spec.etcd instead"
- case: users with odd names and prefixes
  spec: {size: 3, auth: {enabled: true, users: [{name: "no", readWrite: ["/a b/ü"]}, {name: "1e3", read: ["$(x),\"'"]}, {name: kv-client}]}}
- case: users without authentication
  spec: {size: 3, auth: {users: [{name: blue}]}}
  refused: "auth.users needs auth.enabled: true"
- case: a user with a dot
  spec: {size: 3, auth: {enabled: true, users: [{name: blue.1}]}}
  refused: "a user's name must be lower-case letters, digits and dashes"
- case: root as a user
  spec: {size: 3, auth: {enabled: true, users: [{name: root}]}}
  refused: "root cannot be declared"
- case: an empty prefix
  spec: {size: 3, auth: {enabled: true, users: [{name: blue, read: [""]}]}}
  refused: "a prefix must not be empty"
- case: a prefix with a line break
  spec: {size: 3, auth: {enabled: true, users: [{name: blue, readWrite: ["/blue/\n"]}]}}
  refused: "a prefix must not be empty"
- case: a pattern as a prefix
  spec: {size: 3, auth: {enabled: true, users: [{name: blue, readWrite: ["/blue/*"]}]}}
  refused: "a prefix is not a pattern"
- case: too many prefixes
  spec:
    size: 3
    auth:
      enabled: true
      users:
        - name: a
          read: &prefixes [/0/, /1/, /2/, /3/, /4/, /5/, /6/, /7/, /8/, /9/, /10/, /11/, /12/, /13/, /14/, /15/, /16/, /17/, /18/, /19/, /20/, /21/, /22/, /23/, /24/, /25/, /26/, /27/, /28/, /29/, /30/, /31/]
          readWrite: *prefixes
        - {name: b, read: *prefixes, readWrite: *prefixes}
        - {name: c, read: *prefixes, readWrite: *prefixes}
        - {name: d, read: *prefixes, readWrite: *prefixes}
        - {name: e, read: *prefixes, readWrite: *prefixes}
        - {name: f, read: *prefixes, readWrite: *prefixes}
        - {name: g, read: *prefixes, readWrite: *prefixes}
        - {name: h, read: *prefixes, readWrite: *prefixes}
        - {name: i, read: *prefixes, readWrite: *prefixes}
        - {name: j, read: *prefixes, readWrite: *prefixes}
        - {name: k, read: *prefixes, readWrite: *prefixes}
        - {name: l, read: *prefixes, readWrite: *prefixes}
        - {name: m, read: *prefixes, readWrite: *prefixes}
        - {name: o, read: *prefixes, readWrite: *prefixes}
        - {name: p, read: *prefixes, readWrite: *prefixes}
        - {name: q, read: *prefixes, readWrite: *prefixes}
  refused: auth.users may have at most 1000 prefixes in all
- case: certificates by variables
  spec: {size: 3, pod: {etcdEnv: [{name: ETCD_PEER_CLIENT_CERT_AUTH, value: "false"}]}}
  refused: certificates cannot be set in etcdEnv
- case: another member's name
  spec: {size: 3, pod: {etcdEnv: [{name: ETCD_NAME, value: other}]}}
  refused: "remove this variable from etcdEnv"
- case: a member of its own, by force
  spec: {size: 3, pod: {etcdEnv: [{name: ETCD_FORCE_NEW_CLUSTER, value: "true"}]}}
  refused: "remove this variable from etcdEnv"
- case: a file instead of all flags
  spec: {size: 3, pod: {etcdEnv: [{name: ETCD_CONFIG_FILE, value: /etc/etcd.yaml}]}}
  refused: "remove this variable from etcdEnv"
- case: members that run as another user
  spec: {size: 3, pod: {securityContext: {runAsNonRoot: true, runAsUser: 9000, fsGroup: 9000}}}
- case: members that run as root
  spec: {size: 3, pod: {securityContext: {runAsUser: 0}}}
  refused: "members cannot run as root: set runAsUser above 0, or omit runAsUser and runAsNonRoot"
- case: members that may run as root
  spec: {size: 3, pod: {securityContext: {runAsNonRoot: false}}}
  refused: "members cannot run as root"
- case: users that Kubernetes assigns, and service accounts
  spec:
    size: 3
    pod: {assignedUser: true, serviceAccountName: etcd}
    backup: {pv: {volumeSizeInMB: 512}, serviceAccountName: etcd.backup, resources: {limits: {cpu: 2}}}
- case: a service account that cannot be
  spec: {size: 3, pod: {serviceAccountName: shop/etcd}}
  refused: must be the name of a ServiceAccount in the cluster's namespace
- case: a service account of backups that cannot be
  spec: {size: 3, backup: {pv: {volumeSizeInMB: 512}, serviceAccountName: Backup}}
  refused: must be the name of a ServiceAccount in the cluster's namespace

- case: a larger database and an hour of history
  spec:
    size: 3
    etcd: {quotaBackendBytes: 8Gi, autoCompactionMode: Periodic, autoCompactionRetention: 1h30m, snapshotCount: 50000}
- case: a number of bytes and a number of revisions
  spec: {size: 3, etcd: {quotaBackendBytes: 4294967296, autoCompactionMode: Revision, autoCompactionRetention: 10000}}
- case: history that only clients compact
  spec: {size: 3, etcd: {autoCompactionRetention: 0}}
- case: a number of revisions as text
  spec: {size: 3, etcd: {autoCompactionMode: Revision, autoCompactionRetention: "500"}}
- case: a database without room
  spec: {size: 3, etcd: {quotaBackendBytes: 1Mi}}
  refused: quotaBackendBytes must be 16Mi to 100Gi, such as 8Gi
- case: a database of a size that is none
  spec: {size: 3, etcd: {quotaBackendBytes: large}}
  refused: quotaBackendBytes must be 16Mi to 100Gi
- case: a database that fills its volume
  spec:
    size: 3
    etcd: {quotaBackendBytes: 8Gi}
    storage: {volumeClaimTemplate: {spec: {resources: {requests: {storage: 8Gi}}}}}
  refused: "etcd.quotaBackendBytes must be smaller than the volumes of storage, because a full disk stops a member"
- case: a database that leaves room on its volume
  spec:
    size: 3
    etcd: {quotaBackendBytes: 8Gi}
    storage: {volumeClaimTemplate: {spec: {resources: {requests: {storage: 20Gi}}}}}
- case: a number for a length of time
  spec: {size: 3, etcd: {autoCompactionRetention: "10000"}}
  refused: "autoCompactionRetention must be a duration, such as 1h or 30m, or 0 to keep all; for a number of revisions, add autoCompactionMode: Revision"
- case: history of no length
  spec: {size: 3, etcd: {autoCompactionMode: Periodic, autoCompactionRetention: 0h}}
  refused: "autoCompactionRetention must be a duration"
- case: a length of time for a number of revisions
  spec: {size: 3, etcd: {autoCompactionMode: Revision, autoCompactionRetention: 1h}}
  refused: "autoCompactionMode: Revision needs the number of revisions to keep, such as autoCompactionRetention: 10000"
- case: an unknown number of revisions
  spec: {size: 3, etcd: {autoCompactionMode: Revision}}
  refused: "autoCompactionMode: Revision needs the number of revisions to keep, such as"
- case: a snapshot at every write
  spec: {size: 3, etcd: {snapshotCount: 1}}
  refused: "snapshotCount must be 100 to 1000000; the default is 10000"

- case: backups on a volume, as the seed writes them
  spec:
    size: 3
    backup:
      storageType: PersistentVolume
      pv: {volumeSizeInMB: 512}
      backupIntervalInSecond: 30
      maxBackups: 5
- case: a bucket without a storage type
  spec: {size: 3, backup: {s3: {bucket: b}}, restore: {backupClusterName: kv, ifNoBackup: StartEmpty}}
- case: two buckets without a storage type
  spec: {size: 3, backup: {s3: {bucket: b}, gcs: {bucket: shop}}}
  refused: backup must name one store
- case: the seed's empty storage type
  spec: {size: 3, backup: {storageType: "", pv: {volumeSizeInMB: 512}, maxBackups: 0}}
- case: backups in the operator's bucket
  spec: {size: 3, backup: {storageType: S3, s3: {}, backupIntervalInSecond: 0}}
- case: backups in a bucket of one's own
  spec:
    size: 3
    backup:
      storageType: S3
      schedule: "*/30 6-22 * * MON-FRI"
      timeZone: America/Argentina/Buenos_Aires
      retention: {keepLast: 3, keepHourly: 24, keepDaily: 7, keepWeekly: 4, keepMonthly: 12}
      rpo: 2h
      changeLog: {maxLoss: 5s, keep: 48h}
      drill: {schedule: "0 4 * * *", rto: 2m}
      encryption: {keySecret: shop-key, escrow: [age1qqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqqq]}
      copy: {gcs: {bucket: far}, retention: {keepDaily: 30}}
      s3:
        bucket: shop
        prefix: etcd/production
        endpoint: http://seaweedfs.storage.svc:8333
        region: eu-central-1
        credentialsSecret: shop-s3
        forcePathStyle: true
        sse: {kmsKeyId: "arn:aws:kms:eu-central-1:1:key/2"}
        objectLock: {mode: Compliance, days: 30}
- case: backups in the other clouds
  spec: {size: 3, backup: {storageType: GCS, gcs: {bucket: shop, credentialsSecret: key}}}
- case: backups in a container
  spec: {size: 3, backup: {storageType: Azure, azure: {container: shop, account: acme}}}
- case: an unknown store
  spec: {size: 3, backup: {storageType: Tape, pv: {volumeSizeInMB: 512}}}
  refused: "storageType must be PersistentVolume, S3, GCS or Azure, or be omitted"
- case: no bucket in GCS
  spec: {size: 3, backup: {storageType: GCS}}
  refused: "backups in GCS need a bucket: add gcs: {bucket: NAME}"
- case: no container in Azure
  spec: {size: 3, backup: {storageType: Azure}}
  refused: "backups in Azure need a container: add azure: {container: NAME, account: NAME}"
- case: an endpoint without a bucket
  spec: {size: 3, backup: {storageType: S3, s3: {endpoint: "http://s3:8333"}}}
  refused: "needs a bucket too: add bucket: NAME"
- case: the names of 2017
  spec: {size: 3, backup: {storageType: S3, s3: {s3Bucket: shop, awsSecret: keys}}}
- case: a bucket by two names
  spec: {size: 3, backup: {storageType: S3, s3: {bucket: shop, s3Bucket: shop}}}
  refused: "bucket and s3Bucket are aliases: set only"
- case: credentials by two names
  spec: {size: 3, backup: {storageType: S3, s3: {bucket: b, credentialsSecret: keys, awsSecret: keys}}}
  refused: "credentialsSecret and awsSecret are aliases: set only"
- case: a store with an authority of its own
  spec: {size: 3, backup: {storageType: S3, s3: {bucket: b, caConfigMap: company-ca}}}
- case: authorities in two places
  spec: {size: 3, backup: {storageType: S3, s3: {bucket: b, caSecret: one, caConfigMap: two}}}
  refused: "set either caSecret or caConfigMap for the store's CA, not both"
- case: a ConfigMap that cannot be
  spec: {size: 3, backup: {storageType: S3, s3: {bucket: b, caConfigMap: Company CA}}}
  refused: "must be the name of a ConfigMap in the cluster's namespace"
- case: an endpoint with a path
  spec: {size: 3, backup: {storageType: S3, s3: {bucket: b, endpoint: "http://s3:8333/b"}}}
  refused: "endpoint must be a URL without a path, such as http://seaweedfs.storage.svc:8333"
- case: a prefix that leaves its folder
  spec: {size: 3, backup: {storageType: S3, s3: {bucket: b, prefix: "a/../b"}}}
  refused: "prefix must be a folder such as backups/production"
- case: a lock for no time
  spec:
    size: 3
    backup: {storageType: S3, s3: {bucket: b, objectLock: {mode: Governance, days: 0}}}
  refused: "days must be 1 to 36500, such as 30"
- case: a schedule of six fields
  spec: {size: 3, backup: {storageType: S3, schedule: "0 0 3 * * *"}}
  refused: "schedule must have the five fields of a CronJob"
- case: a fixed distance for a schedule
  spec: {size: 3, backup: {storageType: S3, schedule: "@every 5m"}}
  refused: "or be @hourly, @daily, @weekly, @monthly or @yearly"
- case: a word for a schedule, beside an interval of zero
  spec: {size: 3, backup: {storageType: S3, schedule: "@daily", backupIntervalInSecond: 0}}
- case: a schedule and an interval
  spec: {size: 3, backup: {storageType: S3, schedule: "0 3 * * *", backupIntervalInSecond: 60}}
  refused: "set either schedule or backupIntervalInSecond, not both"
- case: a time zone for an interval
  spec: {size: 3, backup: {storageType: S3, timeZone: Europe/Berlin}}
  refused: "timeZone requires schedule: add a schedule, such as 0 3 * * *"
- case: an offset for a time zone
  spec: {size: 3, backup: {storageType: S3, schedule: "0 3 * * *", timeZone: "+02:00"}}
  refused: "timeZone must be the name of a time zone, such as Europe/Berlin or UTC"
- case: nothing is kept
  spec: {size: 3, backup: {storageType: S3, retention: {}}}
  refused: "retention must say what to keep, such as keepDaily: 7"
- case: none of each day is kept
  spec: {size: 3, backup: {storageType: S3, retention: {keepDaily: 0}}}
  refused: "retention values must be more than 0, such as keepDaily: 7"
- case: a change log that is hardly faster than backups
  spec: {size: 3, backup: {storageType: S3, changeLog: {maxLoss: 1h}}}
  refused: "changeLog.maxLoss must be 10m or less, such as 2s"
- case: settings for a change log that is off
  spec: {size: 3, backup: {storageType: S3, changeLog: {enabled: false, keep: 1h}}}
  refused: "changeLog with enabled: false takes no other fields"
- case: a key that would exist only in Kubernetes
  spec: {size: 3, backup: {storageType: S3, encryption: {}}}
  refused: "encryption needs a key that also exists outside Kubernetes"
- case: a secret key as an escrow recipient
  spec: {size: 3, backup: {storageType: S3, encryption: {escrow: [AGE-SECRET-KEY-1QQQQ]}}}
  refused: "escrow must list public keys as age-keygen prints them"
- case: a copy without a store
  spec: {size: 3, backup: {storageType: S3, copy: {retention: {keepDaily: 7}}}}
  refused: "copy must name its store"
- case: a copy without a bucket
  spec: {size: 3, backup: {storageType: S3, copy: {s3: {}}}}
  refused: "copy.s3 needs a bucket"
- case: a volume without a size
  spec: {size: 3, backup: {storageType: PersistentVolume, maxBackups: 5}}
  refused: "backups on a PersistentVolume need its size: add pv: {volumeSizeInMB: 10240}"
- case: a volume of no size
  spec: {size: 3, backup: {pv: {volumeSizeInMB: 0}}}
  refused: "volumeSizeInMB must be more than 0, such as 10240, and large enough for the backups and the change log"
- case: a negative interval
  spec: {size: 3, backup: {storageType: S3, backupIntervalInSecond: -1}}
  refused: "backupIntervalInSecond must not be negative: set a number of seconds"
- case: a negative number of backups
  spec: {size: 3, backup: {storageType: S3, maxBackups: -1}}
  refused: "maxBackups must not be negative: set the number to keep, such as 5, or 0 to keep all"

- case: restore from a cluster's own backup
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {backupClusterName: kv, storageType: S3}
- case: one storage type written in two ways
  spec:
    size: 3
    backup: {storageType: PersistentVolume, pv: {volumeSizeInMB: 512}}
    restore: {backupClusterName: kv, storageType: ""}
- case: a rehearsal restores from a location without backups of its own
  spec: {size: 3, restore: {location: {namespace: shop, clusterName: kv, s3: {bucket: etcd-backups}}}}
- case: restore without backup
  spec: {size: 3, restore: {backupClusterName: kv}}
  refused: "backup policy must be set if restore policy is set: add spec.backup"
- case: restore from one store and backup to another
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {backupClusterName: kv, storageType: PersistentVolume}
  refused: restore.storageType must be the type of the store in spec.backup
- case: one manifest for Git
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {backupClusterName: kv, storageType: S3, ifNoBackup: StartEmpty}
- case: an empty start with a volume and a copy
  spec:
    size: 3
    backup: {pv: {volumeSizeInMB: 512}, copy: {s3: {bucket: far}}}
    restore: {backupClusterName: kv, ifNoBackup: StartEmpty}
- case: waiting for backups on a volume
  spec:
    size: 3
    backup: {pv: {volumeSizeInMB: 512}}
    restore: {backupClusterName: kv, ifNoBackup: Wait}
- case: an empty start with only a volume
  spec:
    size: 3
    backup: {pv: {volumeSizeInMB: 512}}
    restore: {backupClusterName: kv, ifNoBackup: StartEmpty}
  refused: StartEmpty needs a bucket
- case: ifNoBackup with another name
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {backupClusterName: other, storageType: S3, ifNoBackup: Wait}
  refused: set restore.backupClusterName to metadata.name
- case: ifNoBackup with one backup
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {backup: monday, ifNoBackup: Wait}
  refused: set restore.backupClusterName to metadata.name
- case: ifNoBackup with a UID
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {location: {clusterName: kv, uid: 0e1f-77, s3: {bucket: far}}, ifNoBackup: Wait}
  refused: set restore.backupClusterName to metadata.name
- case: ifNoBackup with a target
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {backupClusterName: kv, storageType: S3, ifNoBackup: Wait, target: {revision: 8}}
  refused: cannot be combined with target or keepRevisions
- case: ifNoBackup with kept revisions
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {backupClusterName: kv, storageType: S3, ifNoBackup: Wait, keepRevisions: true}
  refused: cannot be combined with target or keepRevisions
- case: ifNoBackup with backups that are deleted
  spec:
    size: 3
    backup: {storageType: S3, cleanupBackupsOnClusterDelete: true}
    restore: {backupClusterName: kv, storageType: S3, ifNoBackup: Wait}
  refused: needs backups that outlive the Cluster
- case: restore from nowhere
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {backupClusterName: "", storageType: S3}
  refused: "backupClusterName must be the name of the cluster whose backup you want to restore"
- case: restore of nothing
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {storageType: S3}
  refused: "restore must say what to restore: set exactly one of backupClusterName, backup"
- case: restore of one backup at another time
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {backup: monday, target: {revision: 7}}
  refused: "backup already selects one backup: remove target"
- case: restore to a revision and a time
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {backupClusterName: kv, storageType: S3, target: {revision: 7, time: "2026-11-24T03:00:00Z"}}
  refused: "target must be a revision or a time; omit it to restore the newest data"
- case: restore from a location without a place
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {location: {clusterName: kv}}
  refused: "location must say where the backups are: set exactly one of pv, s3, gcs and azure"
- case: restore from a location of no cluster
  spec:
    size: 3
    backup: {storageType: S3}
    restore: {location: {clusterName: KV, pv: {claimName: kv-pvc}}}
  refused: "clusterName must be the name of the cluster to back up, such as kv-store"

- case: adopt a running etcd
  spec: {size: 3, adopt: {endpoints: ["http://etcd-0.etcd.shop.svc:2379", "http://[fd00::5]:2379/"]}}

- case: adopt without a port
  spec: {size: 3, adopt: {endpoints: ["http://etcd-0.etcd.shop.svc"]}}
  refused: "endpoints must be client URLs of etcd members, such as http://etcd-0.etcd.shop.svc:2379"

- case: adopt members with and without TLS
  spec: {size: 3, adopt: {endpoints: ["http://10.0.0.1:2379", "https://10.0.0.2:2379"]}}
  refused: "endpoints must all be http or all be https"

- case: adopt a frozen copy
  spec:
    size: 3
    adopt:
      endpoints: ["https://10.0.0.1:2379"]
      mode: Copy
      freeze: true
      tls: {operatorSecret: old-client}
      auth: {rootSecret: old-root}

- case: adopt with a freeze and without a copy
  spec: {size: 3, adopt: {endpoints: ["http://10.0.0.1:2379"], freeze: true}}
  refused: "freeze needs mode Copy: in a join, clients keep writing"

- case: adopt with a user of its own and without a copy
  spec: {size: 3, adopt: {endpoints: ["http://10.0.0.1:2379"], mode: Join, auth: {rootSecret: old-root}}}
  refused: "tls and auth need mode Copy"

- case: adopt and restore
  spec:
    size: 3
    backup: {pv: {volumeSizeInMB: 512}}
    restore: {backupClusterName: kv}
    adopt: {endpoints: ["http://10.0.0.1:2379"]}
  refused: "adopt and restore are mutually exclusive, because a new cluster gets its data from one place: remove one of them"

- case: a new self-hosted etcd
  spec: {size: 3, selfHosted: {}}

- case: certificates in Secrets
  spec:
    size: 3
    TLS:
      static:
        member: {peerSecret: etcd-peer-tls, clientSecret: etcd-client-tls}
        operatorSecret: operator-tls
- case: TLS without a certificate
  spec: {size: 3, TLS: {static: {member: {}}}}
  refused: "TLS needs the members' certificates: add static: {member: {peerSecret: NAME}}"
- case: TLS with certificates of the operator's
  spec: {size: 3, TLS: {auto: {}}}
- case: TLS of both kinds
  spec: {size: 3, TLS: {auto: {}, static: {member: {peerSecret: p}}}}
  refused: "TLS is either auto or static: remove static"
- case: TLS of no kind
  spec: {size: 3, TLS: {}}
- case: no TLS
  spec: {size: 3, TLS: {enabled: false}}
- case: no TLS with settings
  spec: {size: 3, TLS: {enabled: false, plainClients: Allow}}
  refused: "TLS with enabled: false has no other settings"
- case: clients with certificates and an operator without
  spec: {size: 3, TLS: {static: {member: {serverSecret: s}}}}
  refused: "operatorSecret and the members' clientSecret must be set together"
- case: the same Secret under two words
  spec: {size: 3, TLS: {static: {member: {serverSecret: s, clientSecret: c}, operatorSecret: o}}}
  refused: "serverSecret and clientSecret are aliases: set only one of them"
- case: a user of etcd's for the operator
  spec: {size: 3, auth: {rootSecret: etcd-root}}
- case: authentication that the operator switches on
  spec: {size: 3, auth: {enabled: true}}
- case: a Secret that cannot exist
  spec: {size: 3, TLS: {static: {member: {peerSecret: Peer TLS}}}}
  refused: must be the name of a Secret in the cluster's namespace, such as etcd-peer-tls

- case: a load balancer with a name and addresses
  spec:
    size: 3
    service:
      type: LoadBalancer
      annotations: {example.com/scheme: internal}
      names: [etcd.example.com, "*.etcd.example.com", etcd, 192.0.2.7, "2001:db8::7"]
- case: a name with a port
  spec: {size: 3, service: {names: ["etcd.example.com:2379"]}}
  refused: names must be DNS names in lower case or IP addresses, without scheme and port
- case: a URL for a name
  spec: {size: 3, service: {names: ["https://etcd.example.com"]}}
  refused: names must be DNS names
- case: an IP address that is none
  spec: {size: 3, service: {names: [192.0.2.700]}}
  refused: names must be DNS names
- case: a Service with one of the operator's annotations
  spec: {size: 3, service: {annotations: {etcd.coreos.com/from-spec: mine}}}
  refused: "are reserved for the operator"

- case: a volume for each member
  spec:
    size: 3
    storage:
      volumeClaimTemplate:
        spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 2Gi}}}
- case: volumes that outlive the cluster, with labels of their own
  spec:
    size: 3
    storage:
      keep: true
      volumeClaimTemplate:
        metadata: {labels: {team: storage}, annotations: {example.com/cost: "7"}}
        spec: {storageClassName: fast, resources: {requests: {storage: 2Gi}}}
- case: storage of no kind
  spec: {size: 3, storage: {}}
- case: storage in short
  spec: {size: 3, storage: {size: 10Gi, whenDeleted: Delete}}
- case: storage of no amount
  spec: {size: 3, storage: {size: 10 GB}}
  refused: size must be an amount of storage, such as 10Gi
- case: storage with two sizes
  spec: {size: 3, storage: {size: 1Gi, volumeClaimTemplate: {spec: {resources: {requests: {storage: 2Gi}}}}}}
  refused: set the volumes' size in either size or volumeClaimTemplate
- case: storage in short, below the quota
  spec: {size: 3, storage: {size: 1Gi}, etcd: {quotaBackendBytes: 2Gi}}
  refused: etcd.quotaBackendBytes must be smaller than storage.size
- case: no storage
  spec: {size: 3, storage: {enabled: false}}
- case: no storage with a size
  spec: {size: 3, storage: {enabled: false, size: 1Gi}}
  refused: "storage with enabled: false has no volumes"
- case: storage that is kept and deleted
  spec: {size: 3, storage: {keep: true, whenDeleted: Delete}}
  refused: "keep: true and whenDeleted: Delete contradict each other"
- case: volumes without a size
  spec: {size: 3, storage: {volumeClaimTemplate: {spec: {storageClassName: fast}}}}
- case: a volume with one of the operator's labels
  spec:
    size: 3
    storage:
      volumeClaimTemplate:
        metadata: {labels: {app: mine}}
        spec: {resources: {requests: {storage: 2Gi}}}
  refused: "are reserved for the operator"
- case: larger volumes, with other labels
  old: {size: 3, storage: {volumeClaimTemplate: {spec: {resources: {requests: {storage: 2Gi}}}}}}
  spec:
    size: 3
    storage:
      keep: true
      volumeClaimTemplate:
        metadata: {labels: {team: storage}}
        spec: {resources: {requests: {storage: 3Gi}}}
- case: a size taken back
  old: {size: 3, storage: {volumeClaimTemplate: {spec: {resources: {requests: {storage: 800Gi}}}}}}
  spec: {size: 3, storage: {volumeClaimTemplate: {spec: {resources: {requests: {storage: 80Gi}}}}}}
- case: volumes of another class before anything was on them
  unserved: true
  old:
    size: 3
    storage:
      volumeClaimTemplate:
        spec: {storageClassName: fsat, resources: {requests: {storage: 2Gi}}}
  spec:
    size: 3
    storage:
      volumeClaimTemplate:
        spec: {storageClassName: fast, resources: {requests: {storage: 2Gi}}}

- case: another time to replace
  spec: {size: 3, recovery: {quorumLoss: Manual, replaceAfter: 1h30m}}
- case: replaced at once
  spec: {size: 3, recovery: {replaceAfter: 0s}}
  refused: "must be a positive duration in hours, minutes and seconds, such as 90s, 5m or 1h30m"
- case: replaced before it fails
  spec: {size: 3, recovery: {replaceAfter: -5m}}
  refused: "must be a positive duration in hours, minutes and seconds"
- case: a number without a unit
  spec: {size: 3, recovery: {replaceAfter: "300"}}
  refused: "must be a positive duration in hours, minutes and seconds"
- case: no time at all
  spec: {size: 3, recovery: {replaceAfter: ""}}
  refused: "must be a positive duration in hours, minutes and seconds"

- case: a name of one letter
  name: k
  spec: {size: 3}
- case: the longest name
  name: abcdefghijklmnopqrstuvwxyz0123456789-abcdefghijk
  spec: {size: 3}
- case: a name that is one too long
  name: abcdefghijklmnopqrstuvwxyz0123456789-abcdefghijkl
  spec: {size: 3}
  refused: metadata.name must be at most 48 lower-case letters, digits and dashes
- case: a name with a dot
  name: kv.store
  spec: {size: 3}
  refused: metadata.name must be at most 48 lower-case letters
- case: a name that begins with a digit
  name: 1kv
  spec: {size: 3}
  refused: metadata.name must be at most 48 lower-case letters
- case: a name that ends with a dash
  name: kv-
  spec: {size: 3}
  refused: metadata.name must be at most 48 lower-case letters
- case: a name that ends like the Service for another cluster's clients
  name: kv-client
  spec: {size: 3}
- case: a name that ends like another cluster's backup sidecar
  name: a-backup-sidecar
  spec: {size: 3}
- case: a name that ends like another cluster's restore reader
  name: kv-restore-reader
  spec: {size: 3}
- case: a name that ends like the Secrets of another cluster's backups
  name: kv-backup
  spec: {size: 3, TLS: {auto: {}}}

- case: JWT with the defaults
  spec: {size: 3, etcd: {jwt: {keySecret: signing-key}}}
- case: JWT with every field
  spec: {size: 3, etcd: {jwt: {keySecret: signing-key, key: tls.key, signMethod: ES256, ttl: 10m}}}
- case: JWT by the field and by a variable
  spec: {size: 3, etcd: {jwt: {keySecret: signing-key}}, pod: {etcdEnv: [{name: ETCD_AUTH_TOKEN, value: simple}]}}
  refused: remove ETCD_AUTH_TOKEN
- case: JWT for a cluster that serves with simple tokens
  old: {size: 3}
  spec: {size: 3, etcd: {jwt: {keySecret: signing-key}}}
  refused: etcd.jwt cannot be added or removed
- case: simple tokens for a cluster that serves with JWT
  old: {size: 3, etcd: {jwt: {keySecret: signing-key}}}
  spec: {size: 3}
  refused: etcd.jwt cannot be added or removed
- case: another signing key
  old: {size: 3, etcd: {jwt: {keySecret: signing-key}}}
  spec: {size: 3, etcd: {jwt: {keySecret: next-key}}}
- case: JWT by a variable for a cluster that serves with simple tokens
  old: {size: 3, auth: {enabled: true}}
  spec: {size: 3, auth: {enabled: true}, pod: {etcdEnv: [{name: ETCD_AUTH_TOKEN, value: "jwt,sign-method=HS256,priv-key=/k"}]}}
  refused: ETCD_AUTH_TOKEN cannot switch
- case: other options for JWT by a variable
  old: {size: 3, pod: {etcdEnv: [{name: ETCD_AUTH_TOKEN, value: "jwt,sign-method=HS256,priv-key=/k"}]}}
  spec: {size: 3, pod: {etcdEnv: [{name: ETCD_AUTH_TOKEN, value: "jwt,sign-method=HS512,priv-key=/k"}]}}

- case: a lower minor version of a cluster that serves
  old: {size: 3, version: 3.6.16}
  spec: {size: 3, version: v3.5.35}
  refused: version cannot go down to a lower minor version
- case: a lower patch of a cluster that serves
  old: {size: 3, version: 3.6.16}
  spec: {size: 3, version: 3.6.3}
- case: back to the version that still runs, in the middle of an upgrade
  old: {size: 3, version: 3.7.3}
  runs: 3.6.16
  spec: {size: 3, version: 3.6.16}
- case: below the version that still runs, in the middle of an upgrade
  old: {size: 3, version: 3.7.3}
  runs: 3.6.16
  spec: {size: 3, version: 3.5.35}
  refused: version cannot go down to a lower minor version
- case: back to the version before, after the upgrade
  old: {size: 3, version: 3.7.3}
  runs: 3.7.3
  spec: {size: 3, version: 3.6.16}
  refused: version cannot go down to a lower minor version
- case: a higher minor version of a cluster that serves
  old: {size: 3, version: v3.6.16}
  spec: {size: 3, version: 3.7.3}
