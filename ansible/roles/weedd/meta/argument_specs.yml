---
argument_specs:
  main:
    short_description: Installs and configures one node of a weedd cluster
    description:
      - Brings the package, configuration, keys and disks of one host to the state in the inventory.
      - Restarts weedd if its program, units, configuration or keys changed, and only while the cluster is whole.
      - Returns when the node is ready and the cluster is whole again.
    options: &options
      weedd_package:
        description: The .deb to install, on the controller. The default is the one that "make packages" has built.
        type: str
      weedd_key_file:
        description:
          - The cluster's secret, on the controller. site.yml creates it if it does not exist.
          - It may be encrypted with ansible-vault.
        type: str
      weedd_group:
        description: The inventory group of all nodes of the cluster.
        type: str
      weedd_address:
        description: The IP address by which other nodes reach this one. Set for every host in the inventory.
        type: str
        required: true
      weedd_roles:
        description: The roles of the node. Set for every host in the inventory.
        type: list
        required: true
        elements: str
        choices: [master, volume]
      weedd_data_center:
        description: The data center of the node. Empty means weedd's default.
        type: str
      weedd_rack:
        description: The rack of the node. Empty means weedd's default.
        type: str
      weedd_disks:
        description: Directories for volumes. Without any, volumes go to /var/lib/weedd/volumes.
        type: list
        elements: dict
        options:
          path:
            description: The directory. If it does not exist, it is created with the marker that lets weedd use it.
            type: str
            required: true
          mount:
            description: The mount point of the directory's disk. The run stops if nothing is mounted there.
            type: str
          type:
            description: hdd, ssd, or a name of your own.
            type: str
          max:
            description: The maximum number of volumes.
            type: int
          index:
            description: The directory where SeaweedFS kept the indexes (-dir.idx), if it used a separate one.
            type: str
      weedd_host_disks:
        description:
          - The mount points of three or more disks, best below /srv/weedd, for a store on one host that survives the
            loss of a disk. This is the key disks. The host must be the only one, and have no weedd_disks.
          - The role formats and mounts nothing. After the first start, only "weedd disk" changes the store's disks.
        type: list
        elements: str
      weedd_settings:
        description:
          - Keys of "weedd config default", each under the name of its section.
          - Keys outside any section go at the top level.
        type: dict
      weedd_s3:
        description:
          - Whether the masters serve S3, on port 9000.
          - The section s3 of weedd_settings has further keys, such as audit_log.
          - It must be the same for all hosts. Once it was on, the cluster cannot go back to a release without S3.
        type: bool
      weedd_s3_only:
        description:
          - With true the masters serve S3, and all else is closed to strangers. This is access.s3_only.
          - With false the ports for files stay open beside S3, and weedd does not warn of that.
          - It must be the same for all hosts. Releases before 0.4.0 refuse either value.
        type: bool
      weedd_s3_keys:
        description: Keys of S3. Those that are not listed stay as they are.
        type: list
        elements: dict
        options:
          name:
            description: The name of the key.
            type: str
            required: true
          access_key:
            description: What clients have as AWS_ACCESS_KEY_ID. The default is the name.
            type: str
          secret_file:
            description:
              - The file on the controller with AWS_SECRET_ACCESS_KEY. It may be encrypted with ansible-vault.
              - A relative path begins in the directory of the cluster key. The default is s3-NAME.key.
            type: str
          create_buckets:
            description: Whether the key may create buckets. By default it may not.
            type: bool
          read:
            description: Buckets that the key may list and read.
            type: list
            elements: str
          write:
            description: Buckets in which it may also store and delete objects.
            type: list
            elements: str
          own:
            description: Buckets that it may also configure and delete.
            type: list
            elements: str
          request_limit:
            description: Its requests in a second, at most. 0 is no limit. Without this the limit stays as it is.
            type: int
          admin:
            description: Whether it manages keys, which only a new key can begin to do. Without this it stays as it is.
            type: bool
          policies:
            description: All its policies by name, each as JSON or the same in YAML. Without this they stay as they are.
            type: dict
          attach:
            description: All its named policies. Without this they stay as they are.
            type: list
            elements: str
          groups:
            description: All its groups. Without this they stay as they are.
            type: list
            elements: str
          state:
            description: With absent the key is removed.
            type: str
            choices: [present, absent]
      weedd_s3_policies:
        description: Named policies of S3. Those that are not listed stay as they are.
        type: list
        elements: dict
        options:
          name:
            description: The name of the policy.
            type: str
            required: true
          document:
            description: Its JSON, or the same in YAML.
            type: raw
          state:
            description: With absent the policy is removed. No key or group may have it then.
            type: str
            choices: [present, absent]
      weedd_s3_groups:
        description: Groups of S3, which keys name in their groups. Those that are not listed stay as they are.
        type: list
        elements: dict
        options:
          name:
            description: The name of the group.
            type: str
            required: true
          attach:
            description: All its named policies. Without this they stay as they are.
            type: list
            elements: str
          state:
            description: With absent the group is removed. It may have no members then.
            type: str
            choices: [present, absent]
      weedd_s3_buckets:
        description: Buckets of S3. Those that are not listed stay as they are.
        type: list
        elements: dict
        options:
          name:
            description: The name of the bucket.
            type: str
            required: true
          owner:
            description: The name of the key that owns it. Without this the owner stays as it is.
            type: str
          acl:
            description: Who else may use it. Without this a new bucket is private, and an old one stays as it is.
            type: str
            choices: [private, public-read, public-read-write, authenticated-read]
          quota_bytes:
            description: The size that it may have, as in 500GiB. 0 is no limit. Without this the limit stays as it is.
            type: raw
          quota_objects:
            description: How many objects it may have. 0 is no limit. Without this the limit stays as it is.
            type: int
          versioning:
            description: Whether it keeps old versions. With false that is suspended. Without this it stays as it is.
            type: bool
          expect_every:
            description:
              - The status warns if no upload comes within this time and a quarter more, as in 24h or 7d.
              - 0 expects none. Without this it stays as it is.
            type: raw
          expect_prefix:
            description: Only uploads of keys with this prefix count. Without this it stays as it is.
            type: str
          cors:
            description:
              - Its CORS rules. Without this they stay as they are.
              - Each has origins and methods, and may have headers, expose_headers, max_age_seconds and id.
            type: list
            elements: dict
      weedd_s3_encryption_key:
        description:
          - The keys for encryption at rest, one in each line. New objects are sealed with the last one.
          - The default is the text of s3-encryption.key next to weedd_key_file, if any. No playbook makes a key.
          - A key that a master has stays there, even if it is missing here.
        type: str
        no_log: true
      weedd_s3_abandon:
        description: Whether migrate_back.yml goes on although the objects of S3 are then out of reach.
        type: bool
      weedd_alerts_to:
        description:
          - The URLs of the channels that are told of problems, as "weedd config default" explains them for alerts.to.
          - The masters get them in files that only root and weedd can read.
        type: list
        elements: str
        no_log: true
      weedd_alerts_heartbeat:
        description: The URL of a monitor, which gets a GET each minute while the store lives.
        type: str
        no_log: true
      weedd_alerts_name:
        description: What the messages call this store. The default is the name of the host that sends them.
        type: str
      weedd_firewall:
        description:
          - Whether the internal ports are closed to all but the nodes, and the public ones to all but weedd_clients.
        type: bool
      weedd_clients:
        description:
          - Addresses and networks (IPv4) that may use the public ports. Empty means everybody.
          - The read-only port (volume.public in weedd_settings) is always open to everybody.
        type: list
        elements: str
      weedd_floating_address:
        description:
          - A free IPv4 address in the masters' subnet. One master that serves S3 holds it, by keepalived.
          - It must be the same for all hosts, and needs weedd 0.5.0. Empty means none.
        type: str
      weedd_balancers:
        description:
          - Hosts that get HAProxy in front of S3, by their names in the inventory. It needs weedd_tls.
          - They become trusted proxies, and may pass the firewall.
        type: list
        elements: str
      weedd_balancer_port:
        description: The port on which the balancers serve S3, with TLS.
        type: int
      weedd_tls:
        description:
          - Whether site.yml makes an authority and certificates, in the directory tls next to the cluster key.
          - For certificates of your own, use the section tls of weedd_settings instead.
        type: bool
      weedd_tls_names:
        description: More names and addresses for the certificates of weedd_tls, such as a name of the floating address.
        type: list
        elements: str
      weedd_tls_ca:
        description:
          - File on the hosts with the authority of tls.cert. Empty means the authorities that the hosts trust.
          - With weedd_tls, leave it as it is.
        type: str
      weedd_client_cert:
        description:
          - File on the hosts with the certificate that the playbooks show to masters with tls.ca or tls.master_ca.
          - Empty means the node's own, tls.cert.
        type: str
      weedd_client_key:
        description: File on the hosts with the key of weedd_client_cert.
        type: str
      weedd_wait:
        description: Seconds to wait for a node, and for the cluster to be whole.
        type: int
      weedd_whole:
        description:
          - Whether a running node is restarted only while nothing is missing.
          - Set it to false if something is permanently missing. Requests may then fail during a restart.
        type: bool
      weedd_drain_wait:
        description:
          - Seconds to wait until leaving hosts are drained, in replace.yml and decommission.yml.
          - Also how long to wait until volumes in shards are copies again, in migrate_back.yml.
        type: int
      weedd_backup:
        description:
          - The directory for backups on weedd_backup_host, such as one on a mount of your backup storage.
          - The timer, backup.yml and restore.yml use it. It is created if it does not exist, and given to weedd.
          - It may also be a bucket of another S3, as https://HOST/BUCKET or https://HOST/BUCKET/PREFIX.
        type: str
      weedd_backup_credentials:
        description: For a bucket, a file like ~/.aws/credentials on the controller. ansible-vault may protect it.
        type: str
      weedd_backup_age_key:
        description:
          - A file on the controller, as age-keygen writes it, which encrypts a new directory or bucket.
          - The playbooks never make one. If it is lost, so are the backups. ansible-vault may protect it.
        type: str
      weedd_backup_host:
        description:
          - The host that makes backups and restores them, by its name in the inventory. Empty means the first master.
          - With weedd_s3_only, or its address in access.admin, it uses all masters; otherwise only its own.
        type: str
      weedd_backup_on_system_disk:
        description:
          - Whether backups may begin in a directory on the system disk. Otherwise that counts as a missing mount.
          - A directory that has backups already is used in any case.
        type: bool
      weedd_backup_schedule:
        description:
          - When the timer starts a backup, as for OnCalendar= of systemd, such as daily. Empty means no timer.
          - It must be the same for all hosts. Put quotes around a time, as in "22:30".
        type: str
      weedd_backup_keep:
        description:
          - Which backups the timer keeps. Each key NAME is the flag --keep-NAME of "weedd backup prune".
          - Empty means all.
        type: dict
      weedd_backup_prune:
        description: Whether backup.yml also removes the backups that weedd_backup_keep does not keep.
        type: bool
      weedd_backup_prove_days:
        description:
          - In how many days the backups read all their older data, as for "weedd backup --prove-days".
          - It needs weedd 0.5.0.
          - Empty means as before in that directory or bucket, and 30 in a new one. 0 reads none.
        type: raw
      weedd_backup_overdue:
        description:
          - The value of master.backup_overdue while there is a timer, unless weedd_settings has that key.
          - Allow for the time between two backups, and for the time that one takes.
        type: str
      weedd_restore_at:
        description: The backup for restore.yml, as for "weedd restore --at". Empty means the newest.
        type: str
      weedd_restore_only:
        description: What restore.yml restores, as for "weedd restore", such as s3://photos/cat.jpg. Empty means all.
        type: str
      weedd_prometheus:
        description:
          - The host of a Prometheus that will scrape the nodes, by its name in the inventory, or localhost.
          - Empty means none.
        type: str
      weedd_prometheus_install:
        description:
          - Whether Prometheus is installed on that host, listening on localhost. Its prometheus.yml is replaced.
        type: bool
      weedd_prometheus_dir:
        description: The directory on that host for targets.json (all nodes) and weedd.rules.yml (the alert rules).
        type: str
      weedd_prometheus_labels:
        description: Labels for all targets, such as cluster if Prometheus scrapes several clusters.
        type: dict
  check:
    short_description: Checks that the role can be applied to this host; changes nothing
    options: *options
  firewall:
    short_description: Sets up the firewall of one node
    options: *options
