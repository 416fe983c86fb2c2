apiVersion: v2
name: etcd
description: An etcd cluster, run by the etcd operator
type: application
kubeVersion: ">=1.32.0-0"
version: 0.2.0
appVersion: 3.6.16
