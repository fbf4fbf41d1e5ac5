# No request of S3 may fail while one host is down, whichever way it goes. The killed upload leaves an orphan.
cluster -seed=101 -s3
fill-bucket -pick=2
kill -after=1s -host=-1 -for=3s
await-whole -after=5s
freeze -host=-1 -for=1h
await-whole -after=6s
isolate -host=-1 -for=1h
revoke-key -pick=1
await-whole -after=6s
power-cut -for=1h
change-secret
await-whole -after=6s
restart -host=-1 -for=1s
await-whole -after=2s
kill-upload -host=2 -for=1s
