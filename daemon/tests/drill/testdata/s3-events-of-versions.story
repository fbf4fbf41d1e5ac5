# The check took the event of a deleted version in the bucket with a quota for one without a write.
cluster -seed=8 -hosts=mv -replication=000 -s3=true -team=true -events=true -sealed=true
rotate-key -after=5s -pick=1
