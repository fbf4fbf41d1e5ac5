# Two of three masters die, and the last one tells of that.
cluster -seed=2
kill -host=1 -for=1h
kill -host=2 -for=1h
neglect -for=8m
