# A host with the only copies of some volumes is down during a backup, which must say what it lacks.
cluster -seed=901 -hosts=mv,v -replication=000 -writable=3 -clients=overwrite,delete
backup -host=1
kill -after=2s -host=2 -for=15s
backup -after=1s -host=1
