# A damaged record kept new copies from joining, and was still reported after its file was deleted.
cluster -seed=57 -hosts=mv,v -replication=000 -clients=chunks
fill -pick=1
flip-byte -host=1 -pick=1
flip-byte -host=2 -pick=1
flip-byte -host=1 -pick=7
flip-byte -host=2 -pick=7
replication -pick=0
replication -pick=1
