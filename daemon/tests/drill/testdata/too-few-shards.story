# The status counted copies, not shards, so it had no advice for a volume with too few of them.
cluster -seed=1 -shards=2+1
fill -pick=1
lose-host -for=1s -host=3
lose-disk -host=2
