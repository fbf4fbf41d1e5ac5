# One master loses its metadata, then a majority, then all. The first costs nothing, and the second only the last seconds.
cluster -seed=102 -s3 -team
fill-bucket
damage-names -after=1s -host=-1 -for=1s
recover-by-advice -after=2s
lose-names -after=3s -host=1 -pick=2 -for=1s
recover-by-advice
lose-names -after=1s -pick=3 -for=1s
