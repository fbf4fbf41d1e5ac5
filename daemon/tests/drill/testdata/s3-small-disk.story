# Deleted and replaced objects give their space back in time, however full the disk is.
cluster -seed=111 -s3 -small -hosts=mv -replication=000
fill-disks -after=1s
overwrite-disks
