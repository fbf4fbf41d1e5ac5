# The only copy of the objects is lost, and the status advises to forget their volume. It is not healthy then. A backup
# and a prune follow, and the advised restore must still repair all objects that an earlier backup had.
cluster -seed=107 -s3 -nightly -tried -hosts=mv -disks=1 -replication=000
fill-bucket
backup -after=1s
wipe-disk -after=2s -host=1 -for=1s
