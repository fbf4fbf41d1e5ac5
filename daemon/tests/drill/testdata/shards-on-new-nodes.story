# Two of three hosts lost their data directories. Their shards were set aside for new copies, which nothing could be built from.
cluster -seed=1 -hosts=m,v,v,v -replication=001 -clients=delete -volume-mib=1
fill -pick=1
lose-data-dir -host=2 -for=1s
lose-data-dir -host=3 -for=1s
