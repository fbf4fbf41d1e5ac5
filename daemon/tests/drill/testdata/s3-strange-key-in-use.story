# A rotation makes the wrong key of a sole master the active one. The drill's operator then threw that key away.
cluster -seed=121 -hosts=mv -replication=000 -s3=true -sealed=true
wrong-key -host=1
rotate-key -after=2s
