# After a power cut, a primary came back from a snapshot and overruled the intact copies (R25).
cluster -clients=delete -replication=002 -seed=1 -writable=3
snapshot -after=3s -host=1
snapshot -host=2
restore-host -after=5s -for=1s -host=1
recover-by-advice -after=5s -pick=1
restore-host -after=5s -for=1s -host=2
