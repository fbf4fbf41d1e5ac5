# The founder of the metadata is restored from a snapshot of before its first election, in about half of the runs. The status
# then names it for a recovery, and weedd recover sends the operator on to another master.
cluster -clients=overwrite,chunks -disks=2 -seed=67062506 -writable=2
add-master -for=8s -pick=187
await-whole -after=5s
enable-s3 -after=546ms -pick=36
snapshot -after=195ms -host=-1
restore-host -after=10s -for=8s -host=-1 -pick=668
inspect -after=1s
