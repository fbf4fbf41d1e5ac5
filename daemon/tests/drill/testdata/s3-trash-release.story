# The trash is emptied at each moment of a rewind, and a backup has objects that have just come back, and are then erased.
cluster -seed=1050 -s3 -trash=5s -events -hosts=mv -replication=000
rewind-at-release
rewind-during-backup -after=1s
