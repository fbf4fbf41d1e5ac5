# The leader makes a stopping host the primary of a new volume. The host had handed over before, and uploads waited for it.
cluster -clients=overwrite,delete,ttl -disks=2 -hosts=mv,mv,mv,mv,mv -racks=3 -replication=010 -s3 -seed=1101 -volume-mib=4
fill-bucket -pick=462
restart -after=157ms -for=1h -host=2
await-whole -after=6s
