# Two hosts got each other's disks. They reported only their own copies, as lost, and the status advised weedd forget.
cluster -clients=delete -hosts=m,v,v -replication=001 -seed=1 -volume-mib=1
swap-disks -after=2s -for=1s -host=2 -pick=6
