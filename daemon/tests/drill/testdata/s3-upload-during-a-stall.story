# A follower that stalled was dropped, and uploads were acknowledged with the primary's copy alone.
# Each host stalls in turn, so that one of them is the follower of the only volume.
cluster -seed=5 -s3=true
freeze -host=1 -for=3s
await-whole -after=3s
freeze -host=2 -for=3s
kill -after=3s -host=3 -for=3s
