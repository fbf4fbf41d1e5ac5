# In a bucket with versions, objects come back behind a resealing, at a release, and while the leader of the metadata dies.
cluster -seed=1051 -s3 -trash=20s -sealed
rewind-during-reseal
rewind-at-release -after=1s
rewind-at-failover -after=1s -host=-1 -pick=3 -for=2s
await-whole -after=5s
rewind-at-failover -host=-1 -pick=5 -for=2s
