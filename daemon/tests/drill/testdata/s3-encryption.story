# Encryption is turned on in a store with objects, and its key is rotated beside a backup. The leader of the metadata dies while
# they are resealed, and a master gets a wrong key. No step reseals after the last rotation, so the end of the story must.
cluster -seed=151 -s3 -hosts=mv,mv,mv
fill-bucket -pick=1
rotate-key -after=1s
backup -after=2s -pick=1
rotate-key -after=100ms -pick=1
kill -after=6ms -host=-1 -for=1s
await-whole -after=2s
rotate-key
wrong-key -after=1s -host=2
