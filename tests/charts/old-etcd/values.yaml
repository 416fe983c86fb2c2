# The name of the Service, to which the parent connects.
fullnameOverride: etcd
# The StatefulSet and its Service, from OldEtcd::manifests.
objects: []
