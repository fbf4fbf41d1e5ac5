# The leader dies, and one of the two other masters tells of that.
cluster -seed=5
kill -for=1h
neglect -for=8m
