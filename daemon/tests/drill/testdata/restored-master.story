# The only master is restored to before a compaction: three intact copies failed, and the status advised weedd forget.
cluster -seed=5 -hosts=m,v,v,v -replication=002 -clients=overwrite,delete
snapshot -after=2s -host=1
kill -after=1s -host=2 -for=3s
kill -after=6s -host=3 -for=3s
kill -after=6s -host=4 -for=3s
restore-host -after=8s -host=1 -for=1s
