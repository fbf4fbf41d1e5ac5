# Three masters have grown to four, and all lose their state. The status said only that a new cluster needs three.
cluster -seed=118
fill -pick=1
add-master -after=1s
lose-masters -after=5s -for=1s
