# Two of five masters die. Each is told, although the two errors are of one kind, and the second brings no other.
cluster -seed=1 -hosts=mv,m,m,m,m -replication=000
kill -host=2 -for=1h
neglect -for=8m
kill -host=3 -for=1h
neglect -for=8m
