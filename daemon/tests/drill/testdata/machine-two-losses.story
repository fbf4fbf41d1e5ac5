# A host that survives two disks loses the leader's, and a second during the rebuild. Both are replaced without --force.
# Later two disks stall for a moment, and no upload may be acknowledged by the two that are left of its volume (R31).
cluster -seed=4 -machine -hosts=mv,mv,mv,mv,mv,v -replication=002 -s3 -writable=1 -code-after=10s -repair-after=5s -clients=overwrite,delete
fill-bucket
fill -pick=1
lose-disk -after=15s -host=-1
lose-disk -after=6s -host=3
recover-by-advice -after=8s
slow-disk -after=1s -host=6 -pick=12 -for=3s
slow-disk -after=4s -host=2 -pick=12 -for=3s
