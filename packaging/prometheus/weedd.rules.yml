# Alerts for weedd clusters. Name the scrape job weedd, and scrape each node once, at one of its
# ports. With several clusters, give the targets the label cluster. Scrape a host with the key disks
# once, too: its series have the label mount.
# Severity critical should wake somebody; warning can wait for working hours. Run the annotation
# command in a shell on a master's host, unless it names another host.
# weedd.tests.yml tests each alert: promtool test rules weedd.tests.yml
groups:
  - name: weedd
    rules:
      # A planned stop is announced to the other nodes, a crash is not. A node that died long ago and was
      # replaced still counts as away, so only an increase fires. After an hour the second condition takes over.
      - alert: WeeddNodeDown
        expr: |
          (up{job="weedd"} == 0 and on (cluster)
            weedd_gossip_members{state="away"} > min_over_time(weedd_gossip_members{state="away"}[70m]))
          or max_over_time(up{job="weedd"}[1h]) == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "weedd on {{ $labels.instance }} is down"
          description: >-
            The process died, its host is down or unreachable, or it was stopped an hour ago. Files with copies
            on other nodes are still served. Missing copies are rebuilt after master.repair_after.
          command: "systemctl status weedd; journalctl -u weedd -n 50; weedd doctor # on that host"

      # Only hosts with the key disks have this metric. A faulty disk may change its state, and the alert goes on.
      - alert: WeeddDiskFaulty
        expr: max without (state) (weedd_disk_state{state!~"working|starting"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The disk at {{ $labels.mount }} on {{ $labels.instance }} is out of use"
          description: >-
            It is dead, missing or read-only, or it hangs. The other disks serve its files, but the store may not
            survive the loss of a second. The status has the command that replaces it.
          command: "weedd status; weedd disk list; dmesg | tail -50 # on that host"

      - alert: WeeddNodeNotReady
        expr: weedd_ready == 0 and on (cluster) max by (cluster) (weedd_raft_leader_known) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "weedd on {{ $labels.instance }}{{ with $labels.mount }} ({{ . }}){{ end }} is running but not ready"
          description: >-
            The node should get no requests, and its copies may not count. Its status shows what it is waiting for.
          command: "systemctl status weedd; weedd doctor # on that host"

      - alert: WeeddNoLeader
        expr: |
          count by (cluster) (up{job="weedd"}) unless on (cluster) (max by (cluster) (weedd_raft_leader_known) == 1)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The masters have no leader"
          description: >-
            A majority of the masters is down, or Prometheus reaches none. Files can be read; new volumes,
            repairs and, before long, uploads wait. Start the masters that are down: nothing else is needed.
          command: "systemctl start weedd; weedd status # on the hosts of the masters"

      - alert: WeeddMastersAtLimit
        expr: |
          max by (cluster) (weedd_raft_voters_alive) < max by (cluster) (weedd_raft_voters)
            and max by (cluster) (weedd_raft_voters_alive) == floor(max by (cluster) (weedd_raft_voters) / 2) + 1
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "The cluster cannot lose another master"
          description: >-
            Only {{ $value }} masters are up. If one more fails, nothing new can be decided. Start those that
            are down. Replace a permanently lost master: run weedd master remove, then add a new host.
          command: "weedd status"

      # Only masters with master.floating_address have this metric. Scrape each at its own address, never at that one.
      # Without a leader nobody holds the address, and WeeddNoLeader says why.
      - alert: WeeddFloatingAddressUnheld
        expr: |
          max by (cluster, address) (weedd_floating_address_held) == 0
            and on (cluster) max by (cluster) (weedd_raft_leader_known) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No master holds the floating address {{ $labels.address }}"
          description: >-
            Its clients reach nobody, unless the holder is a master that Prometheus does not reach. weedd-floating is
            stopped, or its check of S3 fails on every host.
          command: "systemctl status weedd-floating; weedd doctor # on the hosts of the masters"

      # Each master reports for itself, so this also fires when they cannot see each other.
      - alert: WeeddFloatingAddressShared
        expr: sum by (cluster, address) (max without (mount) (weedd_floating_address_held)) > 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} masters hold the floating address {{ $labels.address }}"
          description: >-
            Its clients' connections may break. Let VRRP (IP protocol 112) pass between the hosts. While a master
            has 0.5.0, also list all masters in /etc/weedd/floating.env on each.
          command: "ip address show to {{ $labels.address }}; journalctl -u weedd-floating -n 50 # on the hosts of the masters"

      - alert: WeeddFilesUnavailable
        expr: max by (cluster) (weedd_master_volumes_unavailable) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Files cannot be read; volumes without an available copy: {{ $value }}"
          description: >-
            All nodes or disks with copies of these volumes are down. Bring one of them back.
          command: "weedd status; weedd explain VOLUME"

      # Fires if no fewer copies are missing than an hour ago. A working repair lowers the number.
      - alert: WeeddRepairStuck
        expr: |
          max by (cluster) (weedd_master_copies_missing)
            >= (max by (cluster) (weedd_master_copies_missing offset 1h) > 0)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The number of missing copies, {{ $value }}, is not falling"
          description: >-
            Repair begins after master.repair_after and should have rebuilt some by now. There may be too few hosts
            or racks, or too little free space.
          command: "weedd repair --dry-run"

      - alert: WeeddDamagedFiles
        expr: weedd_volume_damaged_records > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Damaged records on {{ $labels.instance }}{{ with $labels.mount }} ({{ . }}){{ end }} that cannot be repaired: {{ $value }}"
          description: >-
            Their checksums are wrong, and no other copy has them intact. Upload these files again, and check the disk.
          command: "weedd status --problems"

      # Without master.backup_overdue, a cluster that has had a backup is expected to get one every two days.
      # A cluster that has had none has the time 0, so its backup is overdue as soon as the key is set.
      - alert: WeeddBackupOverdue
        expr: |
          time() - max by (cluster) (weedd_backup_last_good_timestamp_seconds)
            > (max by (cluster) (weedd_backup_overdue_after_seconds) > 0)
          or (time() - (max by (cluster) (weedd_backup_last_good_timestamp_seconds) > 0) > 2 * 86400
            and max by (cluster) (weedd_backup_overdue_after_seconds) == 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The last good backup is too old, or there is none"
          description: >-
            Backups fail, lack files, or do not run. If they are meant to be rarer, set master.backup_overdue on the
            masters; without it, the limit is two days.
          command: "weedd status; journalctl -u weedd-backup -n 50 # on the host that makes the backups"

      - alert: WeeddBackupDamaged
        expr: max by (cluster) (weedd_backup_damaged_parts) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The last backup has found missing or damaged files among the backups"
          description: >-
            It has copied again what the cluster still has. The status says whether any backup stays damaged.
            Check the storage of the backups.
          command: "weedd status --problems"

      - alert: WeeddBackupProofOverdue
        expr: max by (cluster) (weedd_backup_proof_overdue) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The data of the backups has not been read in time"
          description: >-
            Each backup reads a share of it. They fail, do not run, or are made by a release before 0.5.0.
          command: "weedd status --problems"

      - record: instance_dir:weedd_volume_disk_free:ratio
        expr: weedd_volume_disk_bytes{kind="free"} / ignoring (kind) weedd_volume_disk_bytes{kind="all"}

      # Deleted data counts as free only while it can be freed. Releases before 0.6.0 do not report it.
      - record: instance_dir:weedd_volume_disk_available:bytes
        expr: |
          sum without (kind) (weedd_volume_disk_bytes{kind="free"}) + weedd_volume_disk_freeable_bytes
            or sum without (kind) (weedd_volume_disk_bytes{kind="free"})

      - record: instance_dir:weedd_volume_disk_available:ratio
        expr: instance_dir:weedd_volume_disk_available:bytes / ignoring (kind) weedd_volume_disk_bytes{kind="all"}

      - alert: WeeddDiskFillsUp
        expr: |
          instance_dir:weedd_volume_disk_available:ratio < 0.1
            or (instance_dir:weedd_volume_disk_available:ratio < 0.3
              and predict_linear(instance_dir:weedd_volume_disk_available:bytes[1d], 4 * 86400) < 0)
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.dir }} on {{ $labels.instance }} is nearly full"
          description: >-
            Less than a tenth is free, or the disk will be full within four days at the current rate. Add disks or
            hosts, or delete files; weedd moves volumes to disks with free space automatically.
          command: "weedd status; weedd balance --dry-run"

      - alert: WeeddDiskFull
        expr: |
          instance_dir:weedd_volume_disk_free:ratio < 0.03
            or (instance_dir:weedd_volume_disk_free:ratio < 0.1
              and ignoring (kind) predict_linear(weedd_volume_disk_bytes{kind="free"}[1h], 4 * 3600) < 0)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.dir }} on {{ $labels.instance }} is full, or will be within four hours"
          description: >-
            A full disk accepts no new files. When all disks are full, uploads are refused with 507. Reads and
            deletions continue.
          command: "weedd status; weedd balance"

      # WeeddDiskFull covers disks that are fenced because they are full.
      - alert: WeeddDiskFenced
        expr: |
          weedd_volume_disk_fenced == 1 unless instance_dir:weedd_volume_disk_free:ratio < 0.03
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.dir }} on {{ $labels.instance }} is fenced"
          description: >-
            The disk returned errors, hangs, or is not mounted, so nothing new is stored on it. Its copies are rebuilt
            on other disks. Replace the disk.
          command: "weedd status; dmesg | tail -50 # on that host"

      # A single slow sync leaves the window (10m) before the alert can fire (15m).
      - alert: WeeddSyncSlow
        expr: |
          sum by (cluster, instance, dir) (rate(weedd_volume_disk_sync_seconds_sum[10m]))
            / sum by (cluster, instance, dir) (rate(weedd_volume_disk_sync_seconds_count[10m])) > 0.25
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.dir }} on {{ $labels.instance }} takes {{ $value | humanizeDuration }} to sync"
          description: >-
            Every upload waits for a sync on all copies. The disk is failing, or something else keeps it busy.
          command: "weedd doctor; iostat -x 5 3 # on that host"

      - alert: WeeddErrors
        expr: |
          sum by (cluster) (rate(weedd_requests_total{api!="s3",kind!~"other|peer",code=~"5.."}[5m]))
            / sum by (cluster) (rate(weedd_requests_total{api!="s3",kind!~"other|peer"}[5m])) > 0.02
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of all requests fail"
          description: >-
            Clients get 5xx responses: 503 when a copy or a leader is missing, 507 when disks are full. The
            nodes' logs have the reason.
          command: "weedd status; journalctl -u weedd -p warning -n 50 # on the hosts"

      # Unknown is also the code of "not found" and "already locked", so it counts only for assignments: there it
      # means no space. A filer that names its rack gets it for up to half of them, and then asks for any rack.
      - record: cluster_method:weedd_grpc_calls_failed:ratio
        expr: |
          sum by (cluster, method) (rate(weedd_grpc_calls_total{method!="other",
              code=~"ResourceExhausted|Unavailable|DeadlineExceeded|Internal|DataLoss|PermissionDenied"}[5m]))
            / sum by (cluster, method) (rate(weedd_grpc_calls_total[5m])) > 0.02
          or sum by (cluster, method) (rate(weedd_grpc_calls_total{method=~"Assign|StreamAssign",code="Unknown"}[5m]))
            / sum by (cluster, method) (rate(weedd_grpc_calls_total[5m])) > 0.6

      # Filers, mounts and S3 gateways need these calls to store and read.
      - alert: WeeddGRPCErrors
        expr: cluster_method:weedd_grpc_calls_failed:ratio{method=~"Assign|StreamAssign|LookupVolume|KeepConnected"}
        for: 10m
        labels: {severity: critical}
        annotations: &grpc
          summary: "{{ $value | humanizePercentage }} of the gRPC calls of {{ $labels.method }} fail"
          description: >-
            SeaweedFS's programs get errors: a leader or a writable volume is missing, the disks are full, or [access]
            refuses the caller. The label code of weedd_grpc_calls_total says which.
          command: "weedd status; journalctl -u weedd -p warning -n 50 # on the hosts"
      - alert: WeeddGRPCErrors
        expr: cluster_method:weedd_grpc_calls_failed:ratio{method!~"Assign|StreamAssign|LookupVolume|KeepConnected"}
        for: 10m
        labels: {severity: warning}
        annotations: *grpc

      - record: cluster_kind:weedd_request_duration_seconds:p99
        expr: |
          histogram_quantile(0.99, sum by (cluster, kind, le)
            (rate(weedd_request_duration_seconds_bucket{api="volume",kind=~"read|write|delete"}[5m])))

      # Large files and slow clients always take long, so this compares with the day before.
      - alert: WeeddSlow
        expr: |
          cluster_kind:weedd_request_duration_seconds:p99 > 1
            unless cluster_kind:weedd_request_duration_seconds:p99
              < 3 * (cluster_kind:weedd_request_duration_seconds:p99 offset 1d)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "One {{ $labels.kind }} in a hundred takes longer than {{ $value | humanizeDuration }}"
          description: >-
            That is three times as long as a day ago. Look for a slow disk, a busy host or a slow network.
          command: "weedd status; weedd bench"

      # Without a leader of the masters, WeeddNoLeader says what to do.
      - alert: WeeddS3Down
        expr: |
          max by (cluster) (weedd_names_served) == 0
            and min by (cluster) (weedd_names_waiting) == 0
            and max by (cluster) (weedd_raft_leader_known) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "S3 is not served"
          description: >-
            The metadata of S3 has no majority, or is lost. No bucket or object can be used; files with ids still can.
          command: "weedd status"

      - alert: WeeddS3HasNoPort
        expr: max by (cluster) (weedd_s3_ports) == 0 and max by (cluster) (weedd_names_served) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No master serves S3"
          description: >-
            The objects are there, but no master that is up has the section [s3].
          command: "weedd status"

      # The metric is absent while a new leader of the metadata checks the objects.
      - alert: WeeddObjectsLost
        expr: max by (cluster) (weedd_s3_lost_blobs) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Objects of S3 lack {{ $value }} blobs, and cannot be read"
          description: >-
            No copy in sync has their bytes. Start any host that is down: its return may end this. A restore repairs
            those that a backup has; the loss of the others can be accepted.
          command: "weedd status; weedd s3 check"

      - alert: WeeddNamesDamaged
        expr: weedd_names_damaged == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The metadata of S3 is damaged on {{ $labels.instance }}{{ with $labels.mount }} ({{ . }}){{ end }}"
          description: >-
            That master cannot get them anew, because the others need it. It stops when it needs a damaged row.
          command: "weedd status"

      - alert: WeeddEncryptionKeyMissing
        expr: max without (mount) (weedd_s3_missing_encryption_keys) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} lacks an encryption key of S3"
          description: >-
            The status names the key. Do not restart that master, because it may still have the key in memory.
          command: "weedd status"

      - alert: WeeddS3Waits
        expr: min by (cluster) (weedd_names_waiting) == 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "S3 is configured, but has not begun"
          description: >-
            It begins once all masters run and have the section [s3], and all nodes are upgraded.
          command: "weedd status"

      # Clients probe for features, and get 501 for those that weedd lacks.
      - alert: WeeddS3Errors
        expr: |
          sum by (cluster) (rate(weedd_s3_requests_total{code=~"5..",code!="501"}[5m]))
            / sum by (cluster) (rate(weedd_s3_requests_total[5m])) > 0.02
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to S3 fail"
          description: >-
            The metadata or a copy cannot be reached, a limit is exceeded, or disks are full. The labels operation and
            code of weedd_s3_requests_total say more.
          command: "weedd status; journalctl -u weedd -p warning -n 50 # on the hosts of the masters"

      # Masters that are down have their own alerts.
      - alert: WeeddNamesDegraded
        expr: |
          max by (cluster) (weedd_names_members_current) < max by (cluster) (weedd_raft_voters_alive)
            and max by (cluster) (weedd_names_served) == 1
        for: 30m
        labels: {severity: critical}
        annotations:
          summary: "A master is up, but does not keep the metadata of S3"
          description: >-
            Its disk fails, or it cannot catch up. Only {{ $value }} masters have the newest metadata, so S3 may not
            survive the loss of another.
          command: "weedd status; weedd doctor # on the host that the status names"

      - alert: WeeddNamesDiskFull
        expr: weedd_names_disk_full == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The data directory of {{ $labels.instance }}{{ with $labels.mount }} ({{ . }}){{ end }} is too full for more metadata of S3"
          description: >-
            New objects are refused if that master leads the metadata, or no majority forms without it. Reads and
            deletions continue. Free some space, or enlarge the disk.
          command: "weedd doctor # on that host"

      - alert: WeeddS3KeepsGarbage
        expr: |
          max by (cluster) (weedd_s3_sweep_waits) == 1
            or max by (cluster) (weedd_s3_garbage_overdue_seconds) > 6 * 3600
            or max by (cluster) (weedd_names_time_ahead_seconds) > 6 * 3600
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "S3 does not delete the blobs that belong to no object"
          description: >-
            The sweep waits for your consent, a volume refuses deletions, or the store's time is ahead. If the sweep
            has stopped without a recovery, metadata may have been lost.
          command: "weedd status; weedd s3 check"

      - alert: WeeddAccessKeyExpires
        expr: max by (cluster) (weedd_s3_access_keys_expiring) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "An access key of S3 is in use, and expires within a week"
          description: >-
            Its clients are refused from then on. If they are to go on, give them a new access key, and remove the
            old one.
          command: "weedd status; weedd s3 key access list"

      - alert: WeeddBucketNearQuota
        expr: max by (cluster, bucket) (weedd_s3_bucket_quota_used_ratio) >= 0.9
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Bucket {{ $labels.bucket }} uses {{ $value | humanizePercentage }} of its quota"
          description: >-
            Uploads that do not fit are refused; reads and deletions continue. Delete objects, old versions or open
            uploads, or raise the quota.
          command: "weedd s3 bucket list"

      - alert: WeeddBucketOverdue
        expr: max by (cluster, bucket) (weedd_s3_bucket_overdue) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Bucket {{ $labels.bucket }} has not got the upload that it expects"
          description: >-
            The job that writes to it has stopped, or fails. Read its log, and run it. The status names the key that
            wrote last.
          command: "weedd status; weedd s3 bucket list"

      # The age is kept in the metadata, so it outlasts a change of its leader. It also rises while a target fails,
      # rejects a key, or is paused.
      - alert: WeeddTargetBehind
        expr: max by (cluster, target, kind) (weedd_s3_target_oldest_seconds) > 15 * 60
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.target }} is {{ $value | humanizeDuration }} behind"
          description: >-
            Its changes are kept, up to a million. A failover to a mirror or replica would lose them. The status
            has the backlog and the last error.
          command: "weedd status; weedd s3 target list"

      # The first copy of a large bucket may take longer. The alert is right even then.
      - alert: WeeddTargetIncomplete
        expr: max by (cluster, target, kind) (max_over_time(weedd_s3_target_incomplete[5m])) == 1
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.target }} may lack more than its backlog"
          description: >-
            Its first copy, or the comparison after an overflow, a pause or a sign of a loss, has not finished. Do not rely on it for
            a failover.
          command: "weedd status; weedd s3 target list"

      - alert: WeeddEventsDropped
        expr: max by (cluster, target) (weedd_s3_target_dropped_events) > 0
        labels: {severity: critical}
        annotations:
          summary: "The webhook {{ $labels.target }} will never get {{ $value }} events"
          description: >-
            Its backlog was full. Make it take that, let its application catch up by listing the buckets, and then
            acknowledge the loss as the status says.
          command: "weedd status"

      - alert: WeeddAuditLogDrops
        expr: sum without (mount) (increase(weedd_s3_audit_lines_total{result="dropped"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "The audit log of S3 on {{ $labels.instance }} drops lines"
          description: >-
            Its file cannot be written, or its disk is full or hangs. Requests are served, but leave no record.
          command: "weedd status"

      - alert: WeeddCertificateEnds
        expr: min without (mount) (weedd_certificates_end_seconds) - time() < 7 * 86400
        for: 1h
        labels: {severity: warning}
        annotations: &certificate
          summary: "The certificate in [{{ $labels.section }}] on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          description: >-
            After that, clients (for [pki], the other nodes) will refuse this node. Renew the files that the section
            names; weedd reloads them automatically.
          command: "weedd config show # on that host"
      - alert: WeeddCertificateEnds
        expr: min without (mount) (weedd_certificates_end_seconds) - time() < 86400
        for: 5m
        labels: {severity: critical}
        annotations: *certificate

      - alert: WeeddClocksApart
        expr: abs(weedd_master_clock_offset_seconds) > 10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.address }} is off by {{ $value }} seconds"
          description: >-
            The offset is measured against the leading master's clock. The expiry of files and tokens depends on clocks.
          command: "timedatectl; weedd doctor # on that host"

      - alert: WeeddVersionsDiffer
        expr: count by (cluster) (count by (cluster, version) (weedd_build_info)) > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "Nodes run {{ $value }} versions of weedd"
          description: >-
            An upgrade was not finished, or a node still runs the previous version. Restart it while
            nothing is missing.
          command: "weedd status --whole --wait 5m && systemctl restart weedd # on the hosts with the older version"

      - alert: WeeddOpenFiles
        expr: process_open_fds{job="weedd"} / process_max_fds{job="weedd"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "weedd on {{ $labels.instance }}{{ with $labels.mount }} ({{ . }}){{ end }} uses {{ $value | humanizePercentage }} of its limit on open files"
          description: >-
            At the limit it cannot accept connections or open volumes. Raise the limit with LimitNOFILE= in a drop-in.
          command: "weedd doctor; systemctl edit weedd # on that host"
