# A volume lost both whole copies while it went into shards, and the status had no advice.
cluster -clients=overwrite,delete,chunks,ttl -disks=2 -hosts=m,v,v -open-files=6 -repair-after=15s -seed=67045751 -tight=true -volume-mib=1 -writable=3
fill -pick=1
lose-host -after=3.283s -for=100ms -host=3 -pick=357
lose-host -after=5.695s -for=100ms -host=2 -pick=140
