# The only master is restored with its primaries, and the other host restarts. Its copies had later epochs, so they were removed as silent, and their last writes were cut off.
cluster -seed=5 -hosts=mv,v -replication=001 -clients=overwrite,delete
snapshot -after=5s -host=2
snapshot -after=3s -host=1
restore-host -after=2s -host=2 -for=1s -pick=1
restore-host -after=6s -host=1 -for=1s
