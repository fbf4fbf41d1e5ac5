# A restored master and a lagging one elect a leader that lacks acknowledged objects. The third master must tell, and
# their blobs must be there to salvage.
cluster -seed=109 -s3 -hosts=m,m,m,v -replication=000
fill-bucket
restore-behind-laggard -after=1s -host=1
