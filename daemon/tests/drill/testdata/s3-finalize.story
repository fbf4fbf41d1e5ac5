# A store of an older release is upgraded host by host. Its masters begin their journals only when the operator
# finalizes that, and the power fails meanwhile. Then one journal is damaged.
cluster -seed=131 -s3 -protocol=3
fill-bucket
upgrade -after=1s
finalize -after=1s
power-cut-all -after=20ms -host=1 -for=2s
await-whole
fill-bucket
power-cut -host=-1 -for=2s
await-whole
damage-journal -host=-1 -for=1s
