# As s3-restored-and-lagging, but a backup has the object that vanishes. The next backup and its prune must neither
# remove nor hide that one.
cluster -seed=113 -s3 -nightly -hosts=m,m,m,v -replication=000
fill-bucket
restore-behind-laggard -after=1s -host=1
