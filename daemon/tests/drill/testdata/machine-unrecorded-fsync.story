# A sync failed on the disk that has the ledger too. After its restart the node took the page cache for
# the disk, and its copy came in sync again with a hole (R5).
cluster -seed=2 -machine -hosts=mv,mv,mv -writable=2
fail-fsync -after=1s -host=1
fail-fsync -after=3s -host=1
fail-fsync -after=3s -host=1
fail-fsync -after=3s -host=1
