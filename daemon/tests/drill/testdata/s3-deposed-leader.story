# A leader of the metadata that has not yet heard of its successor must not answer a read.
cluster -seed=106 -s3
depose -after=1s
depose -after=3s -pick=1
depose -after=3s
