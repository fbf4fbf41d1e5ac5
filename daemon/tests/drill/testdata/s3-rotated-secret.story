# The webhook's secret is rotated with an overlap. Both secrets then outlive a new encryption key, and the leader of the metadata.
cluster -seed=162 -s3 -events -sealed
rotate-secret -after=1s
rotate-key -after=1s -pick=1
kill -after=1s -host=-1 -for=2s
rotate-secret -after=1s
