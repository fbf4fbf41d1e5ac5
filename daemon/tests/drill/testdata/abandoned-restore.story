# A restore of a deleted collection dies, and nobody repeats it until the status says so. Host 3 has missed the deletion.
cluster -seed=3 -clients=overwrite,delete,chunks,ttl
fill
backup -after=1s -host=1
kill -after=2s -host=3 -for=10s
abandon-restore -after=3s -host=1 -pick=3
