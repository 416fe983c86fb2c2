apiVersion: v2
name: etcd
description: The subchart that a parent has before it moves to the operator
version: 1.0.0
