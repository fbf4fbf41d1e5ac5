# Recovery keeps intact records behind a torn one. That must not trouble the status, and an event must say how to delete them.
cluster -seed=5 -hosts=mv,mv,mv -replication=001 -clients=overwrite,chunks -s3
tear-tails -after=3s -for=1s
tear-tails -after=5s -for=1s -host=2
