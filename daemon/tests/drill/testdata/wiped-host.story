# A host that is wiped replaces its old id at once.
cluster -seed=26 -hosts=mv,mv,mv,v -disks=2 -slots=8 -volume-mib=1 -guards -clients=delete,chunks,ttl
fill -pick=1
wipe-host -after=1.181s -for=8s -pick=967
flip-byte -after=28ms -for=100ms -pick=282
