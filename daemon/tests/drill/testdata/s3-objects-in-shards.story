# Objects in shards outlive a wiped master. A backup has them, and brings a deleted object back.
cluster -seed=103 -s3 -shards=2+1
fill-bucket -pick=1
change-bucket -after=1s -pick=1
restore-objects -after=6s -pick=1
add-master -after=2s
await-whole
wipe-host -host=-1 -for=1s
