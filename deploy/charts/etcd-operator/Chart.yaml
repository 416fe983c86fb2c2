apiVersion: v2
name: etcd-operator
description: Creates etcd clusters, keeps them healthy and backed up, and brings them back
type: application
kubeVersion: ">=1.32.0-0"
version: 0.2.0
appVersion: 0.2.0
