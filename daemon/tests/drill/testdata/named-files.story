# Deleted files return from a backup when they are named, and a newer file stays.
cluster -seed=902 -hosts=mv -replication=000 -clients=overwrite,delete
restore-files -host=1
