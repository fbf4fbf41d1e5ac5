# Three of four masters lose their state, and found a cluster while the fourth is down. The status advised a takeover,
# and then had no advice for the master that could not join.
cluster -seed=123 -s3=true
add-master -after=1s
kill -after=3s -for=5s -host=2
lose-masters -for=100ms -host=2 -pick=1
