# All masters lose their state. After the takeover S3 begins again, and the old collection is left over.
cluster -seed=203 -s3
fill-bucket
lose-masters -after=2s -for=1s
