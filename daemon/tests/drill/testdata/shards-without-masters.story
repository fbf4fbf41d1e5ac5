# Copies in shards were reported as failed until they had their entries, so no takeover could use them.
cluster -seed=1 -shards=2+1
fill -pick=1
lose-masters -for=1s -pick=2
