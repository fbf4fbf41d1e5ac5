# Each feature of a team keeps its promise without any fault. After one day the rules have deleted nothing early.
cluster -seed=104 -s3 -team -hosts=mv -replication=000
restore-locked -after=3s
pass-day -after=30s -pick=1
