# Host 2 stalls, and drops out of sync. Host 1 dies just before it goes on. The older objects that both had got 503,
# although host 2 has their bytes.
cluster -seed=131 -s3 -hosts=mv,mv,m -replication=001
fill-bucket -pick=1
freeze -after=1s -host=2 -for=4s
fill-bucket -after=100ms -pick=2
kill -after=3800ms -host=1 -for=1h
inspect -after=1s
