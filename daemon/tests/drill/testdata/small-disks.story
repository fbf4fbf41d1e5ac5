# Deleted and overwritten files give their space back in time, however full the disks are.
cluster -seed=112 -small -hosts=mv,v
fill-disks
overwrite-disks
