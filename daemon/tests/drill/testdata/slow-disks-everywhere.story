# All disks of three hosts have a twentieth of a hard disk's speed. That costs no request, and no primary.
cluster -seed=5 -s3 -writable=6 -clients=overwrite,delete
fill-bucket
slow-all-disks -pick=1 -for=20s
