# The link to the second site is slow, cut and frozen, and the leaders of the metadata die on both sides. Each site has
# its own encryption key. Then the replica is promoted, and the first site fails back. Last, both feeds overflow.
cluster -seed=162 -s3 -sealed -site=mv,mv,mv
fill-bucket -pick=2
slow-site -after=1s -for=8s
kill-site -after=2s -for=2s
kill -after=2s -host=-1 -for=2s
cut-site -after=4s -pick=1 -for=4s
power-cut -after=2s -host=-1 -for=2s
await-whole -after=4s
freeze-site -after=1s -for=1h
notice-lag -after=4s -pick=1
fail-over -after=3s
recover-by-advice -after=2s -pick=1
limit-backlog
cut-site -after=1s -for=1h
kill-site -after=6s -for=1s
