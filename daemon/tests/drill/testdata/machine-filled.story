# Six disks are filled in one go, long before master.code_after. They must code their volumes before they refuse uploads,
# and take new ones after a prune. Then a disk dies.
cluster -seed=5 -machine -small -hosts=mv,mv,mv,mv,mv,v -replication=002 -s3 -writable=6 -clients=overwrite,delete
fill-disks -after=1s
recover-by-advice
lose-disk -after=1s -host=2
