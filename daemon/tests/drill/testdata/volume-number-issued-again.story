# A restored master and an outdated one elect a leader, which issues the number of a volume again. The earlier volume must be
# in aside/, and the status must say so (limits 2 and 9).
cluster -clients=overwrite,delete -disks=2 -hosts=mv,mv,mv,v -names=true -seed=67060126
fill -pick=1
snapshot -after=15ms -host=3
rotate-addresses -after=1.942s -for=8s -pick=772
restore-host -after=93ms -for=3s -host=3 -pick=133
