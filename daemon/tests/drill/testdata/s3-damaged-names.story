# First no master has an S3 port, which is not healthy. Then the metadata of the only master is damaged, and the command
# that the status advises must not be refused. The next backup and its prune must not push out the one with the objects.
cluster -seed=110 -s3 -nightly -tried -hosts=mv -replication=000
fill-bucket
close-s3 -after=1s -for=1s
inspect
await-whole
backup
damage-names -after=2s -host=1 -for=1s
