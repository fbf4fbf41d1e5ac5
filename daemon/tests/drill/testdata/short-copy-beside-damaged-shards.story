# A restored host came back with an old, short copy, which could catch up only from damaged shards. Their rewrite waited for it for ever.
cluster -clients=delete,chunks,ttl -code-after=10s -disks=2 -guards=true -hosts=mv,mv,mv,v -names=true -repair-after=5s -seed=66025054 -shards=2+1 -slots=3 -tight=true
snapshot -after=938ms -host=1
fill -pick=1
restore-host -after=2.913s -for=20s -host=1 -pick=911
flip-byte -for=1h0m0s -pick=662
