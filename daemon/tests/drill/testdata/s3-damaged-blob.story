# A blob of S3 is damaged on its only copy: the status advised weedd rm, which is refused, and nothing named the object.
cluster -seed=202 -s3 -hosts=mv -replication=000
fill-bucket
flip-byte -after=1s -host=1 -pick=7
flip-byte -host=1 -pick=13
flip-byte -host=1 -pick=19
flip-byte -host=1 -pick=31
flip-byte -host=1 -pick=37
