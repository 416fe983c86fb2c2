# As etcd.Containerfile, but cheaper, because dozens of members share two CPUs and one disk. No data is lost without
# fsync: a node that loses its power keeps the machine's page cache. Only scenarios use it, for the default version.
FROM scratch
COPY etcd etcdctl etcdutl /usr/local/bin/
ENV PATH=/usr/local/bin ETCD_UNSAFE_NO_FSYNC=true ETCD_BCRYPT_COST=4 GOMAXPROCS=1
EXPOSE 2379 2380
CMD ["/usr/local/bin/etcd"]
