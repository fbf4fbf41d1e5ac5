# The power fails during a replacement, and again soon after. The new master then leads, and has never met the old node (R28).
cluster -clients=overwrite,delete,chunks -code-after=10s -hosts=mv,mv,mv,v -machine=true -repair-after=5s -seed=1000000000000127 -volume-mib=4
fill -pick=1
vacuum -after=2.989s -for=1h0m0s -host=2 -pick=585
black-out -after=359ms -for=3s -host=1 -pick=451
recover-by-advice -after=2.686s -for=3s -host=-1 -pick=648
fail-fsync -for=3s -host=-1 -pick=80
black-out -after=135.5ms -for=3s -host=3 -pick=512
slow-disk -after=95ms -for=8s -host=2 -pick=453
inspect -after=11s -for=3s -host=-1 -pick=7
cut-replacement -after=1.481s -for=1s -host=3 -pick=922
black-out -after=3.797s -for=1s -host=3 -pick=331
black-out -after=847ms -for=1s -host=2 -pick=719
