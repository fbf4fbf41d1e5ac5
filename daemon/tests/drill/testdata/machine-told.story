# A disk of a machine is lost, and nobody looks.
cluster -seed=4 -machine -hosts=mv,mv,mv,mv -s3
fill-bucket
lose-disk -host=2
neglect -for=8m
