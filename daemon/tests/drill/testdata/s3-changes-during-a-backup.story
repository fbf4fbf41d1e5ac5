# A backup has the bytes of all its objects: also of an object in a volume that is newer than the backup's first list of
# volumes, and of objects that are deleted before it has saved them.
cluster -seed=105 -s3 -hosts=mv -replication=000
fill-bucket
grow-during-backup -after=1s
delete-during-backup
