# A host was replaced while it was down, and missed a compaction. Its copies were set aside, not deleted.
cluster -clients=overwrite,delete -hosts=mv,v,v -repair-after=5s -replication=001 -seed=64 -volume-mib=4
kill -after=1s -for=20s -host=2
vacuum -after=12s
