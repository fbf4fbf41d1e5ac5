# A volume has forked, and the host with one side is then lost. The advice is to keep the other side.
cluster -seed=66021061 -hosts=m,v,v -clients=overwrite
snapshot -after=3s -host=2
kill -after=5s -host=3 -for=30s
restore-host -after=1s -host=2 -for=1s -pick=1
lose-host -after=40s -host=3 -for=1s
