# The only master is restored from before a takeover, so the volume servers refuse it. Another takeover must end that.
cluster -seed=66013051 -hosts=m,v,v -clients=overwrite,delete
snapshot -after=3s -host=1
wipe-host -after=1s -host=1 -for=1s
recover-by-advice
restore-host -after=3s -host=1 -for=1s -pick=1
