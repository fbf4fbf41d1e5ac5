# The receiver rejects one key, is erratic while the leader of the metadata dies, and is frozen. Then it is down for a day,
# while objects are restored and resealed, and the status must tell.
cluster -seed=161 -s3 -team -events -sealed
reject-key -for=8s
upset-receiver -after=9s -for=12s
kill -after=4s -host=-1 -for=2s
await-whole -after=3s
upset-receiver -after=1s -pick=1 -for=4s
depose -after=2s
upset-receiver -after=3s -pick=2 -for=1h
restore-objects -after=1s
rotate-key -after=2s -pick=1
pass-day -after=1s
notice-lag
