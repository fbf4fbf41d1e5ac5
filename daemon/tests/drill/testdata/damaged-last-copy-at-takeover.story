# The last copy had failed for one damaged record when the masters lost their state. weedd takeover left the volume behind (R32).
cluster -hosts=mv,v -clients=overwrite -seed=66001191
lose-host -after=3s -for=1h0m0s -host=2 -pick=406
flip-byte -after=39ms -for=1h0m0s -host=1 -pick=701
lose-masters -after=41ms -for=8s -host=1 -pick=693
