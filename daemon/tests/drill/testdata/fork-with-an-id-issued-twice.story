# In about half of the runs the restored master issues an id twice, and only weedd merge --keep ends the fork.
cluster -clients=delete,chunks -hosts=mv,v -open-files=3 -racks=2 -repair-after=15s -replication=010 -seed=67040075
power-cut-all -after=4.207s -for=1s -host=1 -pick=856
rotate-key -pick=108
enable-s3 -pick=212
rotate-key -pick=408
change-bucket -for=8s -pick=299
power-cut -for=1s -host=1 -pick=132
snapshot -after=40ms -host=1
backup -after=3.341s -host=1 -pick=547
revoke-key -after=119ms -for=8s -host=1 -pick=967
power-cut-all -after=19ms -for=100ms -host=1 -pick=142
backup -host=1 -pick=758
backup -host=1 -pick=30
revoke-key -after=2.374s -for=1s -pick=418
restore-host -after=164ms -for=1h0m0s -host=1 -pick=156
