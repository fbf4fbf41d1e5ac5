# Versions, locks, lifecycle rules, quotas and policies hold while leaders change. The wrong clock is 400 days ahead, and its
# host leads the metadata. Then days pass, and the leader dies before it has deleted what is due.
cluster -seed=104 -s3 -team
kill -after=5s -host=-1 -for=2s
await-whole -after=3s
isolate -host=-1 -for=1h
await-whole -after=5s
delete-locked
wrong-clock -after=1s -host=1 -pick=3
lead-names -after=2s -host=1
await-whole -after=6s
pass-day
pass-day
power-cut -after=500ms -host=-1 -for=2s
