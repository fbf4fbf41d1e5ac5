# Each host is away for longer than an error may last untold.
cluster -seed=3 -s3
fill-bucket
restart -host=1 -for=6m
neglect -for=6m30s
restart -host=2 -for=6m
neglect -for=6m30s
restart -host=3 -for=6m
neglect -for=6m30s
