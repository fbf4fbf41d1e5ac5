# A new master met a wiped host's new node before its old one, which gossip still showed, and so recorded no succession.
# When the host was wiped again, two nodes had its name, and the third succeeded neither.
cluster -clients=overwrite,delete -disks=2 -large=true -names=true -repair-after=5s -s3=true -seed=70104000016 -shards=2+1 -tried=true -writable=2
fill-bucket -pick=213
kill -after=10.25ms -for=3s -host=-1
await-whole -after=6s
delete-during-backup -pick=786
backup -host=1 -pick=598
fill -pick=1
wipe-host -for=20s -host=1 -pick=271
revoke-key -for=8s -host=3 -pick=123
lose-masters -after=2.923s -for=100ms -host=3 -pick=802
drain -after=505ms -for=8s -pick=551
recover-by-advice -after=11ms -pick=28
wipe-and-move -after=2.606s -for=100ms -host=2 -pick=664
