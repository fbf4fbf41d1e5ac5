# The leader's disk dies, and the power fails, also while only one disk has the label of its replacement.
# The old disk then comes back, and all change their mount points (R35).
cluster -seed=3 -machine -hosts=mv,mv,mv,v -s3 -clients=overwrite,delete
fill-bucket
fill -pick=1
lose-disk -after=1s -host=-1
black-out -after=50ms -for=1s
cut-replacement -after=8s -pick=4 -for=1s
recover-by-advice -after=2s
return-disk -pick=1
swap-mounts -after=1s -pick=1 -for=1s
