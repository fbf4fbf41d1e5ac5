# A collection in shards is deleted and restored while the leader dies. An isolated host still has its earlier life.
cluster -seed=8 -hosts=mv,mv,mv,v -disks=2 -clients=overwrite,delete,chunks,ttl
fill -pick=1
backup -host=1
delete-many -after=1s -pick=1
isolate -host=4 -for=12s
restore-collection -after=4s -host=1 -pick=11
power-cut -after=1.5s -for=3s
restore-files -after=15s -host=1
kill-backup -after=1s -host=1 -pick=14
backup -host=1 -pick=2
vacuum -after=300ms
