apiVersion: v2
name: etcd-backup
description: Backups, a change log and restore drills for an etcd that is already running, such as that of Kubernetes itself
type: application
kubeVersion: ">=1.32.0-0"
version: 0.2.0
appVersion: 0.2.0
