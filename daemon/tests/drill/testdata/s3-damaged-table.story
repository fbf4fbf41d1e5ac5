# A table of the metadata is damaged where no request reads it. The scrub must find that, and the advice must work.
cluster -seed=116 -s3 -hosts=mv -replication=000
fill-bucket
backup -after=1s
damage-table -after=2s -host=1
