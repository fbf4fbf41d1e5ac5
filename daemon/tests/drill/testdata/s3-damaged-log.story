# An entry in the log of the only master's metadata is damaged. weedd recover must say how many objects it drops, also
# beforehand, and the salvage must find them.
cluster -seed=117 -s3 -hosts=mv -replication=000
fill-bucket
damage-log -after=3s -host=1
