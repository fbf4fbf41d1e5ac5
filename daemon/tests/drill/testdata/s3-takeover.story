# All masters lose their state. After the takeover S3 begins again, and the old collection is left over. The advice
# must bring back the objects of the earlier backup, and salvage the later ones.
cluster -seed=203 -s3
fill-bucket
backup -after=1s
fill-bucket -after=1s
lose-masters -after=2s -for=1s
