# The only backup lacks a damaged object, so it is not good. Then all objects are lost. The next backup and its prune
# must not remove the one that has the others.
cluster -seed=115 -s3 -nightly -hosts=mv -disks=1 -replication=000
fill-bucket
damage-object -after=1s
backup -after=1s
wipe-disk -after=2s -host=1 -for=1s
