apiVersion: v2
name: gateway
description: A parent chart that has the etcd values of APISIX, and finds etcd and its password as APISIX does
version: 1.0.0
dependencies:
  - {name: etcd, version: "*", condition: etcd.enabled}
