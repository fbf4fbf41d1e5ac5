# A copy from before a compaction was restored, and could be neither promoted nor forgotten.
cluster -seed=1015 -hosts=mv -replication=000 -clients=overwrite,delete
snapshot -after=1s -host=1
delete-many
vacuum -after=1s
restore-disk -after=4s -for=1s -host=1
