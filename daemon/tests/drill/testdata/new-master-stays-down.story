# A new master is down before it has joined. Only the masters of the command line show that it is missing.
cluster -seed=1 -hosts=mv,mv,mv
add-master -for=1s -host=2 -pick=390
kill -host=4 -for=1h
