# Objects with their clients' keys meet a dead leader, a new key of the store, a power cut and a backup.
cluster -seed=188 -s3 -secrets
kill -after=20s -host=-1 -for=2s
await-whole -after=3s
rotate-key -after=5s -pick=1
power-cut-all -after=5s -for=2s
await-whole -after=5s
backup
