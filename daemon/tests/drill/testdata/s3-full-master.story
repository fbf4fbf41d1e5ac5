# The disk with the metadata is nearly full on its leader. No request may fail, and the lead must move.
cluster -seed=114 -s3 -hosts=m,m,m,v -replication=000
full-names -after=1s -host=-1
