# The source of a mirror and a replica is rolled back: by a restored master, by weedd recover, and by the loss of all
# metadata. The mirror must stand still until the operator agrees, and the replica must keep all versions, null ones too.
cluster -seed=163 -s3 -hosts=m,m,m,v -replication=000 -events -site=mv
restore-behind-laggard -after=1s -host=1
recover-by-advice
lose-names -after=3s -host=1 -pick=2 -for=1s
recover-by-advice
lose-names -after=1s -pick=3 -for=1s
