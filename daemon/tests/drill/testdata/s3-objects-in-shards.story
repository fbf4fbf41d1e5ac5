# Objects in shards outlive a wiped master. A backup has them, and brings a deleted object back.
# The master that was down, the new one and the wiped one catch up from checkpoints.
cluster -seed=103 -s3 -shards=2+1
fill-bucket -pick=1
change-bucket -after=1s -pick=1
restore-objects -after=6s -pick=1
outrun-master -after=2s -host=2
add-master -after=1s
await-whole
wipe-host -host=-1 -for=1s
