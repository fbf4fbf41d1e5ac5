# One failed fsync left the only copy of a volume failed for ever.
cluster -seed=1059 -hosts=mv -replication=000 -clients=overwrite,delete
failing-disk -after=1.1s -for=3s -pick=0
