apiVersion: v2
name: vectors
description: A parent chart that has the etcd values of Milvus, and finds etcd as Milvus does
version: 1.0.0
dependencies:
  - {name: etcd, version: "*", condition: etcd.enabled}
