# Two of three copies were lost, and the last had a damaged record. No copy could join, and so the file could not be deleted (R32).
cluster -seed=66 -hosts=mv,mv,mv -replication=002
fill -pick=1
flip-byte -after=2s -host=1 -pick=7
wipe-disk -host=2 -for=2s
wipe-disk -host=3 -for=2s
