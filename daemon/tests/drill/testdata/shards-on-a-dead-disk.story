# The shards of a dead disk were not rebuilt on the other disk of its host.
cluster -disks=2 -seed=1 -shards=2+1
fill -pick=1
lose-disk -host=1
recover-by-advice -after=5s -pick=1
lose-disk -host=1 -pick=1
