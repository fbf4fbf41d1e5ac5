# Each copy of a locked version is damaged. It cannot be deleted or stored again, so the advised restore must repair it.
cluster -seed=112 -s3 -team -hosts=mv -replication=000
damage-locked -after=2s
