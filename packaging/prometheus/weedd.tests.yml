# promtool test rules weedd.tests.yml
# ALERTS has a series for each alert that fires, so a test also catches unexpected alerts.
rule_files: [weedd.rules.yml]
evaluation_interval: 1m

tests:
  # Each of three nodes is down for two scrapes, one after another; then one is stopped for half an
  # hour, and one scrape fails. A fourth died before, and was replaced.
  - name: rolling restart, a planned stop and a slow scrape
    interval: 1m
    input_series:
      - {series: 'up{job="weedd",instance="a"}', values: "1x9 0x1 1x100 0x29 1x60"}
      - {series: 'up{job="weedd",instance="b"}', values: "1x19 0x1 1x200"}
      - {series: 'up{job="weedd",instance="c"}', values: "1x29 0x1 1x30 0 1x150"}
      - {series: 'weedd_gossip_members{instance="a",state="away"}', values: "1x9 _x2 0x100 _x30 0x60"}
      - {series: 'weedd_gossip_members{instance="b",state="away"}', values: "1x19 _x2 0x200"}
      - {series: 'weedd_gossip_members{instance="c",state="away"}', values: "1x250"}
      - {series: 'weedd_ready{instance="a"}', values: "1x9 _x2 0x1 1x98 _x30 0 1x60"}
      - {series: 'weedd_raft_leader_known{instance="a"}', values: "1x9 _x2 0 1x99 _x30 1x60"}
      - {series: 'weedd_raft_leader_known{instance="b"}', values: "1x19 _x2 0 1x200"}
      - {series: 'weedd_raft_voters{instance="b"}', values: "3x19 _x2 3x200"}
      - {series: 'weedd_raft_voters_alive{instance="b"}', values: "3x9 2x1 3x7 _x2 3x8 2x1 3x79 2x29 3x60"}
      - {series: 'weedd_master_volumes_unavailable{instance="b"}', values: "0x9 4x1 0x7 _x2 0x200"}
      - {series: 'weedd_master_copies_missing{instance="b"}', values: "0x9 9x1 0x7 _x2 0x8 9x1 0x79 9x9 8x4 6x4 1x4 0x60"}
      - {series: 'weedd_build_info{instance="a",version="1"}', values: "1x9 _x300"}
      - {series: 'weedd_build_info{instance="a",version="2"}', values: "_x11 1x300"}
      - {series: 'weedd_build_info{instance="b",version="1"}', values: "1x19 _x300"}
      - {series: 'weedd_build_info{instance="b",version="2"}', values: "_x21 1x300"}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[4h])', eval_time: 3h30m, exp_samples: []}

  - name: a node dies
    interval: 15s
    input_series:
      - {series: 'up{job="weedd",instance="a:9333",cluster="x"}', values: "1x39 0x40"}
      - {series: 'up{job="weedd",instance="b:9333",cluster="x"}', values: "1x80"}
      - {series: 'up{job="weedd",instance="c:9333",cluster="y"}', values: "1x39 0x40"}
      - {series: 'up{job="weedd",instance="d:9333",cluster="y"}', values: "1x80"}
      - {series: 'weedd_gossip_members{instance="b:9333",cluster="x",state="away"}', values: "0x39 1x40"}
      - {series: 'weedd_gossip_members{instance="d:9333",cluster="y",state="away"}', values: "0x80"}
      - {series: 'weedd_raft_leader_known{instance="b:9333",cluster="x"}', values: "1x80"}
      - {series: 'weedd_raft_leader_known{instance="d:9333",cluster="y"}', values: "1x80"}
    alert_rule_test:
      - {alertname: WeeddNodeDown, eval_time: 10m, exp_alerts: []}
      - alertname: WeeddNodeDown
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: weedd, instance: "a:9333", cluster: x}
            exp_annotations:
              summary: weedd on a:9333 is down
              description: >-
                The process died, its host is down or unreachable, or it was stopped an hour ago. Files with copies
                on other nodes are still served. Missing copies are rebuilt after master.repair_after.
              command: "systemctl status weedd; journalctl -u weedd -n 50; weedd doctor # on that host"
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 19m
        exp_samples: [{labels: '{alertname="WeeddNodeDown"}', value: 1}]

  # The alert keeps firing after the increase has left the window.
  - name: a node stays dead
    interval: 1m
    input_series:
      - {series: 'up{job="weedd",instance="a"}', values: "1x9 0x200"}
      - {series: 'up{job="weedd",instance="b"}', values: "1x200"}
      - {series: 'weedd_gossip_members{instance="b",state="away"}', values: "0x9 1x200"}
      - {series: 'weedd_raft_leader_known{instance="b"}', values: "1x200"}
    promql_expr_test:
      - expr: 'count_over_time(ALERTS{alertstate="firing"}[3h])'
        eval_time: 190m
        exp_samples: [{labels: '{alertname="WeeddNodeDown",alertstate="firing",instance="a",job="weedd",severity="warning"}', value: 180}]

  # /1 hangs and then dies, /2 hangs for a minute, and /3 starts slowly. What the host's nodes share fires once, or not at all.
  - name: a host with several disks
    interval: 1m
    input_series:
      - {series: 'weedd_disk_state{instance="a",mount="/1",state="working"}', values: "1x9 stale"}
      - {series: 'weedd_disk_state{instance="a",mount="/1",state="hanging"}', values: "_x10 1 stale"}
      - {series: 'weedd_disk_state{instance="a",mount="/1",state="dead"}', values: "_x11 1x60"}
      - {series: 'weedd_disk_state{instance="a",mount="/2",state="hanging"}', values: "_x5 1 stale"}
      - {series: 'weedd_disk_state{instance="a",mount="/3",state="starting"}', values: "1x70"}
      - {series: 'weedd_floating_address_held{instance="a",mount="/2",address="10.0.0.9"}', values: "1x70"}
      - {series: 'weedd_floating_address_held{instance="a",mount="/3",address="10.0.0.9"}', values: "1x70"}
      - {series: 'weedd_certificates_end_seconds{instance="a",mount="/2",section="tls"}', values: "400000x70"}
      - {series: 'weedd_certificates_end_seconds{instance="a",mount="/3",section="tls"}', values: "400000x70"}
      - {series: 'weedd_names_disk_full{instance="a",mount="/2"}', values: "0x29 1x40"}
    alert_rule_test:
      - alertname: WeeddNamesDiskFull
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, mount: /2}
            exp_annotations:
              summary: The data directory of a (/2) is too full for more metadata of S3
              description: >-
                New objects are refused if that master leads the metadata, or no majority forms without it. Reads and
                deletions continue. Free some space, or enlarge the disk.
              command: "weedd doctor # on that host"
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[11m])', eval_time: 11m, exp_samples: []}
      - expr: 'count by (alertname, mount) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{alertname="WeeddDiskFaulty",mount="/1"}', value: 1}]
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 65m
        exp_samples:
          - {labels: '{alertname="WeeddDiskFaulty"}', value: 1}
          - {labels: '{alertname="WeeddNamesDiskFull"}', value: 1}
          - {labels: '{alertname="WeeddCertificateEnds"}', value: 1}

  # b waits for something while there is a leader, and c because there is none.
  - name: a node is not ready
    interval: 1m
    input_series:
      - {series: 'weedd_ready{instance="b",cluster="x"}', values: "1x9 0x30"}
      - {series: 'weedd_ready{instance="c",cluster="y"}', values: "1x9 0x30"}
      - {series: 'weedd_raft_leader_known{instance="a",cluster="x"}', values: "1x40"}
      - {series: 'weedd_raft_leader_known{instance="a",cluster="y"}', values: "1x9 0x30"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 24m, exp_samples: []}
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 25m
        exp_samples: [{labels: '{alertname="WeeddNodeNotReady",instance="b"}', value: 1}]

  - name: a stopped node does not come back
    interval: 1m
    input_series:
      - {series: 'up{job="weedd",instance="a"}', values: "1x9 0x80"}
      - {series: 'up{job="weedd",instance="b"}', values: "1x90"}
      - {series: 'weedd_raft_leader_known{instance="b"}', values: "1x90"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 69m, exp_samples: []}
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 71m
        exp_samples: [{labels: '{alertname="WeeddNodeDown",instance="a"}', value: 1}]

  # Two of three masters die.
  - name: no leader
    interval: 1m
    input_series:
      - {series: 'up{job="weedd",instance="a"}', values: "1x30"}
      - {series: 'up{job="weedd",instance="b"}', values: "1x9 0x20"}
      - {series: 'up{job="weedd",instance="c"}', values: "1x9 0x20"}
      - {series: 'weedd_raft_leader_known{instance="a"}', values: "1x9 0x20"}
      - {series: 'weedd_gossip_members{instance="a",state="away"}', values: "0x9 2x20"}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="WeeddNoLeader",alertstate="firing"}', eval_time: 11m, exp_samples: []}
      - expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="WeeddNoLeader",severity="critical"}', value: 1}
          - {labels: '{alertname="WeeddNodeDown",severity="warning"}', value: 2}

  - name: all nodes are away
    interval: 1m
    input_series:
      - {series: 'up{job="weedd",instance="a"}', values: "1x9 0x20"}
      - {series: 'weedd_raft_leader_known{instance="a"}', values: "1x9 stale"}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples: [{labels: '{alertname="WeeddNoLeader"}', value: 1}]

  # five: 1 master is down, then 2. three and one: none is down. lost: 2 of 3 are down, which WeeddNoLeader covers.
  - name: masters at their limit
    interval: 1m
    input_series:
      - {series: 'weedd_raft_voters{cluster="five"}', values: "5x60"}
      - {series: 'weedd_raft_voters_alive{cluster="five"}', values: "4x19 3x40"}
      - {series: 'weedd_raft_voters{cluster="three"}', values: "3x60"}
      - {series: 'weedd_raft_voters_alive{cluster="three"}', values: "3x60"}
      - {series: 'weedd_raft_voters{cluster="lost"}', values: "3x60"}
      - {series: 'weedd_raft_voters_alive{cluster="lost"}', values: "1x60"}
      - {series: 'weedd_raft_voters{cluster="one"}', values: "1x60"}
      - {series: 'weedd_raft_voters_alive{cluster="one"}', values: "1x60"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 49m, exp_samples: []}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 50m
        exp_samples: [{labels: '{alertname="WeeddMastersAtLimit",cluster="five"}', value: 1}]

  # moves: one scrape sees no holder, and one sees two. split: the masters do not see each other.
  # leaderless: WeeddNoLeader covers it. without: the key is not set.
  - name: the floating address
    interval: 1m
    input_series:
      - {series: 'weedd_floating_address_held{cluster="moves",instance="a",address="10.0.0.50"}', values: "1x4 0 0 1 0x12"}
      - {series: 'weedd_floating_address_held{cluster="moves",instance="b",address="10.0.0.50"}', values: "0x5 1 1 1x12"}
      - {series: 'weedd_raft_leader_known{cluster="moves",instance="a"}', values: "1x20"}
      - {series: 'weedd_floating_address_held{cluster="none",instance="a",address="10.0.0.50"}', values: "1x9 0x10"}
      - {series: 'weedd_floating_address_held{cluster="none",instance="b",address="10.0.0.50"}', values: "0x20"}
      - {series: 'weedd_raft_leader_known{cluster="none",instance="a"}', values: "1x20"}
      - {series: 'weedd_floating_address_held{cluster="split",instance="a",address="10.0.0.50"}', values: "1x20"}
      - {series: 'weedd_floating_address_held{cluster="split",instance="b",address="10.0.0.50"}', values: "0x9 1x10"}
      - {series: 'weedd_raft_leader_known{cluster="split",instance="a"}', values: "0x20"}
      - {series: 'weedd_raft_leader_known{cluster="split",instance="b"}', values: "0x20"}
      - {series: 'weedd_floating_address_held{cluster="leaderless",instance="a",address="10.0.0.50"}', values: "0x20"}
      - {series: 'weedd_raft_leader_known{cluster="leaderless",instance="a"}', values: "0x20"}
      - {series: 'weedd_raft_leader_known{cluster="without",instance="a"}', values: "1x20"}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 11m, exp_samples: []}
      - expr: 'count by (alertname, cluster, address) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="WeeddFloatingAddressUnheld",cluster="none",address="10.0.0.50"}', value: 1}
          - {labels: '{alertname="WeeddFloatingAddressShared",cluster="split",address="10.0.0.50"}', value: 1}

  - name: files unavailable
    interval: 1m
    input_series:
      - {series: 'weedd_master_volumes_unavailable{instance="a"}', values: "0x9 2x20"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 12m, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 13m
        exp_samples: [{labels: '{alertname="WeeddFilesUnavailable"}', value: 1}]

  # In x the number falls by one in 50 minutes; in y it stays, though the leader changes.
  - name: repair is stuck
    interval: 1m
    input_series:
      - {series: 'weedd_master_copies_missing{instance="a",cluster="x"}', values: "0x9 9x49 8x49 7x49 6x49"}
      - {series: 'weedd_master_copies_missing{instance="a",cluster="y"}', values: "0x9 9x49 _x200"}
      - {series: 'weedd_master_copies_missing{instance="b",cluster="y"}', values: "_x60 9x200"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 99m, exp_samples: []}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 100m
        exp_samples: [{labels: '{alertname="WeeddRepairStuck",cluster="y"}', value: 1}]
      - expr: 'count by (alertname, cluster) (count_over_time(ALERTS{alertstate="firing"}[4h]))'
        eval_time: 200m
        exp_samples: [{labels: '{alertname="WeeddRepairStuck",cluster="y"}', value: 1}]

  # b is scrubbed again meanwhile, and its damage is repaired.
  - name: damaged records
    interval: 1m
    input_series:
      - {series: 'weedd_volume_damaged_records{instance="a"}', values: "0x9 1x90"}
      - {series: 'weedd_volume_damaged_records{instance="b"}', values: "0x9 5x50 0x40"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 69m, exp_samples: []}
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 70m
        exp_samples: [{labels: '{alertname="WeeddDamagedFiles",instance="a"}', value: 1}]

  # Free: a 9 % and b 11 % throughout; c falls from 31 % by a tenth of the disk a day, d from 90 %.
  # e is like a, but has deleted data that can be freed.
  - name: disks fill up
    interval: 4m
    input_series:
      - {series: 'weedd_volume_disk_bytes{instance="a",dir="/1",kind="all"}', values: "3600x90"}
      - {series: 'weedd_volume_disk_bytes{instance="a",dir="/1",kind="free"}', values: "324x90"}
      - {series: 'weedd_volume_disk_bytes{instance="b",dir="/1",kind="all"}', values: "3600x90"}
      - {series: 'weedd_volume_disk_bytes{instance="b",dir="/1",kind="free"}', values: "396x90"}
      - {series: 'weedd_volume_disk_bytes{instance="c",dir="/1",kind="all"}', values: "3600x90"}
      - {series: 'weedd_volume_disk_bytes{instance="c",dir="/1",kind="free"}', values: "1116-1x90"}
      - {series: 'weedd_volume_disk_bytes{instance="d",dir="/1",kind="all"}', values: "3600x90"}
      - {series: 'weedd_volume_disk_bytes{instance="d",dir="/1",kind="free"}', values: "3240-1x90"}
      - {series: 'weedd_volume_disk_bytes{instance="e",dir="/1",kind="all"}', values: "3600x90"}
      - {series: 'weedd_volume_disk_bytes{instance="e",dir="/1",kind="free"}', values: "324x90"}
      - {series: 'weedd_volume_disk_freeable_bytes{instance="e",dir="/1"}', values: "900x90"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 59m, exp_samples: []}
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 3h20m
        exp_samples: [{labels: '{alertname="WeeddDiskFillsUp",instance="a"}', value: 1}]
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 3h40m
        exp_samples:
          - {labels: '{alertname="WeeddDiskFillsUp",instance="a"}', value: 1}
          - {labels: '{alertname="WeeddDiskFillsUp",instance="c"}', value: 1}

  # a drops to 2 %, b loses 3 % of the disk an hour; c is fenced with free space, d because it is full; e has 2.9 % and
  # f 4 % throughout, both fenced in the end.
  - name: full and fenced disks
    interval: 1m
    input_series:
      - {series: 'weedd_volume_disk_bytes{instance="a",dir="/1",kind="all"}', values: "10000x100"}
      - {series: 'weedd_volume_disk_bytes{instance="a",dir="/1",kind="free"}', values: "1100x49 200x50"}
      - {series: 'weedd_volume_disk_bytes{instance="b",dir="/1",kind="all"}', values: "10000x100"}
      - {series: 'weedd_volume_disk_bytes{instance="b",dir="/1",kind="free"}', values: "1251-5x100"}
      - {series: 'weedd_volume_disk_bytes{instance="c",dir="/1",kind="all"}', values: "10000x100"}
      - {series: 'weedd_volume_disk_bytes{instance="c",dir="/1",kind="free"}', values: "5000x100"}
      - {series: 'weedd_volume_disk_bytes{instance="d",dir="/1",kind="all"}', values: "10000x100"}
      - {series: 'weedd_volume_disk_bytes{instance="d",dir="/1",kind="free"}', values: "5000x79 1x20"}
      - {series: 'weedd_volume_disk_bytes{instance="e",dir="/1",kind="all"}', values: "10000x100"}
      - {series: 'weedd_volume_disk_bytes{instance="e",dir="/1",kind="free"}', values: "290x100"}
      - {series: 'weedd_volume_disk_bytes{instance="f",dir="/1",kind="all"}', values: "10000x100"}
      - {series: 'weedd_volume_disk_bytes{instance="f",dir="/1",kind="free"}', values: "400x100"}
      - {series: 'weedd_volume_disk_fenced{instance="c",dir="/1"}', values: "0x69 1x30"}
      - {series: 'weedd_volume_disk_fenced{instance="d",dir="/1"}', values: "0x79 1x20"}
      - {series: 'weedd_volume_disk_fenced{instance="e",dir="/1"}', values: "0x79 1x20"}
      - {series: 'weedd_volume_disk_fenced{instance="f",dir="/1"}', values: "0x79 1x20"}
    promql_expr_test:
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 59m
        exp_samples: [{labels: '{alertname="WeeddDiskFull",instance="e"}', value: 1}]
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing",alertname!="WeeddDiskFillsUp"})'
        eval_time: 74m
        exp_samples:
          - {labels: '{alertname="WeeddDiskFull",instance="a"}', value: 1}
          - {labels: '{alertname="WeeddDiskFull",instance="b"}', value: 1}
          - {labels: '{alertname="WeeddDiskFull",instance="e"}', value: 1}
      - expr: 'count by (alertname, instance) (ALERTS{alertname="WeeddDiskFenced",alertstate="firing"})'
        eval_time: 75m
        exp_samples: [{labels: '{alertname="WeeddDiskFenced",instance="c"}', value: 1}]
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing",alertname!="WeeddDiskFillsUp"})'
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="WeeddDiskFull",instance="a"}', value: 1}
          - {labels: '{alertname="WeeddDiskFull",instance="b"}', value: 1}
          - {labels: '{alertname="WeeddDiskFull",instance="d"}', value: 1}
          - {labels: '{alertname="WeeddDiskFull",instance="e"}', value: 1}
          - {labels: '{alertname="WeeddDiskFenced",instance="c"}', value: 1}
          - {labels: '{alertname="WeeddDiskFenced",instance="f"}', value: 1}

  # a: 0.5 s each from 20m on. b: one that takes 10 s. c: 0.2 s each.
  - name: slow syncs
    interval: 1m
    input_series:
      - {series: 'weedd_volume_disk_sync_seconds_sum{instance="a",dir="/1"}', values: "0+6x20 150+30x40"}
      - {series: 'weedd_volume_disk_sync_seconds_count{instance="a",dir="/1"}', values: "0+60x60"}
      - {series: 'weedd_volume_disk_sync_seconds_sum{instance="b",dir="/1"}', values: "0x20 10x40"}
      - {series: 'weedd_volume_disk_sync_seconds_count{instance="b",dir="/1"}', values: "0x20 1x40"}
      - {series: 'weedd_volume_disk_sync_seconds_sum{instance="c",dir="/1"}', values: "0+12x60"}
      - {series: 'weedd_volume_disk_sync_seconds_count{instance="c",dir="/1"}', values: "0+60x60"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 35m, exp_samples: []}
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 45m
        exp_samples: [{labels: '{alertname="WeeddSyncSlow",instance="a"}', value: 1}]

  # x: 1 of 40 fails. y: 1 of 60, and every readiness check of a load balancer. z: all, for 4 minutes.
  - name: errors
    interval: 1m
    input_series:
      - {series: 'weedd_requests_total{cluster="x",api="volume",kind="read",code="200"}', values: "0+39x60"}
      - {series: 'weedd_requests_total{cluster="x",api="volume",kind="read",code="503"}', values: "0x10 1+1x50"}
      - {series: 'weedd_requests_total{cluster="y",api="volume",kind="write",code="201"}', values: "0+59x60"}
      - {series: 'weedd_requests_total{cluster="y",api="volume",kind="write",code="507"}', values: "0+1x60"}
      - {series: 'weedd_requests_total{cluster="y",api="volume",kind="other",code="503"}', values: "0+60x60"}
      - {series: 'weedd_requests_total{cluster="z",api="master",kind="submit",code="201"}', values: "0+60x9 540x3 600+60x47"}
      - {series: 'weedd_requests_total{cluster="z",api="master",kind="submit",code="500"}', values: "0x10 60+60x3 240x47"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 20m, exp_samples: []}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 27m
        exp_samples: [{labels: '{alertname="WeeddErrors",cluster="x"}', value: 1}]

  # x: 1 of 40 assignments finds no volume, among many pings. y: the disks are full. z: a filer's deletes are refused.
  # well: a filer's rack has no volume, a lock is taken, and a program calls what weedd does not have.
  - name: gRPC errors
    interval: 1m
    input_series:
      - {series: 'weedd_grpc_calls_total{cluster="x",method="Assign",code="OK"}', values: "0+39x60"}
      - {series: 'weedd_grpc_calls_total{cluster="x",method="Assign",code="ResourceExhausted"}', values: "0x10 1+1x50"}
      - {series: 'weedd_grpc_calls_total{cluster="x",method="Ping",code="OK"}', values: "0+900x60"}
      - {series: 'weedd_grpc_calls_total{cluster="y",method="Assign",code="Unknown"}', values: "0x10 9+9x50"}
      - {series: 'weedd_grpc_calls_total{cluster="z",method="BatchDelete",code="PermissionDenied"}', values: "0x10 1+1x50"}
      - {series: 'weedd_grpc_calls_total{cluster="well",method="Assign",code="OK"}', values: "0+9x60"}
      - {series: 'weedd_grpc_calls_total{cluster="well",method="Assign",code="Unknown"}', values: "0+9x60"}
      - {series: 'weedd_grpc_calls_total{cluster="well",method="LeaseAdminToken",code="Unknown"}', values: "0+9x60"}
      - {series: 'weedd_grpc_calls_total{cluster="well",method="other",code="PermissionDenied"}', values: "0+9x60"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 20m, exp_samples: []}
      - expr: 'count by (alertname, cluster, method, severity) (ALERTS{alertstate="firing"})'
        eval_time: 28m
        exp_samples:
          - {labels: '{alertname="WeeddGRPCErrors",cluster="x",method="Assign",severity="critical"}', value: 1}
          - {labels: '{alertname="WeeddGRPCErrors",cluster="y",method="Assign",severity="critical"}', value: 1}
          - {labels: '{alertname="WeeddGRPCErrors",cluster="z",method="BatchDelete",severity="warning"}', value: 1}

  # x was fast and is slow in the last half hour of 25; y has large files, and is always slow.
  - name: slow requests
    interval: 2m
    input_series:
      - {series: 'weedd_request_duration_seconds_bucket{cluster="x",api="volume",kind="read",le="0.1"}', values: "0+100x735 73500x60"}
      - {series: 'weedd_request_duration_seconds_bucket{cluster="x",api="volume",kind="read",le="4"}', values: "0+100x795"}
      - {series: 'weedd_request_duration_seconds_bucket{cluster="x",api="volume",kind="read",le="+Inf"}', values: "0+100x795"}
      - {series: 'weedd_request_duration_seconds_bucket{cluster="y",api="volume",kind="write",le="0.1"}', values: "0x795"}
      - {series: 'weedd_request_duration_seconds_bucket{cluster="y",api="volume",kind="write",le="4"}', values: "0+100x795"}
      - {series: 'weedd_request_duration_seconds_bucket{cluster="y",api="volume",kind="write",le="+Inf"}', values: "0+100x795"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 24h40m, exp_samples: []}
      - expr: 'count by (alertname, cluster, kind) (ALERTS{alertstate="firing"})'
        eval_time: 25h
        exp_samples: [{labels: '{alertname="WeeddSlow",cluster="x",kind="read"}', value: 1}]

  # One expires after 7 days and 10 minutes, one after a day and 10 minutes, one later.
  - name: certificates
    interval: 1m
    input_series:
      - {series: 'weedd_certificates_end_seconds{instance="a",section="tls"}', values: "605400x100"}
      - {series: 'weedd_certificates_end_seconds{instance="a",section="pki"}', values: "87000x100"}
      - {series: 'weedd_certificates_end_seconds{instance="a",section="grpc"}', values: "700000x100"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 15m, exp_samples: []}
      - expr: 'count by (alertname, section, severity) (ALERTS{alertstate="firing"})'
        eval_time: 16m
        exp_samples: [{labels: '{alertname="WeeddCertificateEnds",section="pki",severity="critical"}', value: 1}]
      - expr: 'count by (alertname, section, severity) (ALERTS{alertstate="firing"})'
        eval_time: 69m
        exp_samples:
          - {labels: '{alertname="WeeddCertificateEnds",section="pki",severity="critical"}', value: 1}
          - {labels: '{alertname="WeeddCertificateEnds",section="pki",severity="warning"}', value: 1}
      - expr: 'count by (alertname, section) (ALERTS{alertstate="firing",section="tls"})'
        eval_time: 72m
        exp_samples: [{labels: '{alertname="WeeddCertificateEnds",section="tls"}', value: 1}]

  # The time of a test begins at 0, so a backup that never was seems as old as the test.
  # Master b of the cluster "daily" has not learned of any backup.
  - name: backups
    interval: 4m
    input_series:
      - {series: 'weedd_backup_last_good_timestamp_seconds{cluster="daily",instance="a"}', values: "1x359 86400x359 172800x40"}
      - {series: 'weedd_backup_overdue_after_seconds{cluster="daily",instance="a"}', values: "129600x760"}
      - {series: 'weedd_backup_last_good_timestamp_seconds{cluster="daily",instance="b"}', values: "0x760"}
      - {series: 'weedd_backup_overdue_after_seconds{cluster="daily",instance="b"}', values: "129600x760"}
      - {series: 'weedd_backup_last_good_timestamp_seconds{cluster="stopped",instance="a"}', values: "1x760"}
      - {series: 'weedd_backup_overdue_after_seconds{cluster="stopped",instance="a"}', values: "129600x760"}
      - {series: 'weedd_backup_last_good_timestamp_seconds{cluster="never",instance="a"}', values: "0x760"}
      - {series: 'weedd_backup_overdue_after_seconds{cluster="never",instance="a"}', values: "60x760"}
      - {series: 'weedd_backup_last_good_timestamp_seconds{cluster="no-key",instance="a"}', values: "1x760"}
      - {series: 'weedd_backup_overdue_after_seconds{cluster="no-key",instance="a"}', values: "0x760"}
      - {series: 'weedd_backup_last_good_timestamp_seconds{cluster="weekly",instance="a"}', values: "1x760"}
      - {series: 'weedd_backup_overdue_after_seconds{cluster="weekly",instance="a"}', values: "691200x760"}
      - {series: 'weedd_backup_last_good_timestamp_seconds{cluster="unused",instance="a"}', values: "0x760"}
      - {series: 'weedd_backup_overdue_after_seconds{cluster="unused",instance="a"}', values: "0x760"}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 36h
        exp_samples:
          - {labels: '{alertname="WeeddBackupOverdue",cluster="never"}', value: 1}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 38h
        exp_samples:
          - {labels: '{alertname="WeeddBackupOverdue",cluster="never"}', value: 1}
          - {labels: '{alertname="WeeddBackupOverdue",cluster="stopped"}', value: 1}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 50h
        exp_samples:
          - {labels: '{alertname="WeeddBackupOverdue",cluster="never"}', value: 1}
          - {labels: '{alertname="WeeddBackupOverdue",cluster="stopped"}', value: 1}
          - {labels: '{alertname="WeeddBackupOverdue",cluster="no-key"}', value: 1}

  - name: damaged and unread backups
    interval: 1m
    input_series:
      - {series: 'weedd_backup_damaged_parts{cluster="repaired",instance="a"}', values: "0x9 3x30 0x60"}
      - {series: 'weedd_backup_damaged_parts{cluster="repaired",instance="b"}', values: "0x100"}
      - {series: 'weedd_backup_proof_overdue{cluster="repaired",instance="a"}', values: "0x100"}
      - {series: 'weedd_backup_damaged_parts{cluster="unread",instance="a"}', values: "0x100"}
      - {series: 'weedd_backup_proof_overdue{cluster="unread",instance="a"}', values: "1x100"}
    promql_expr_test:
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="WeeddBackupDamaged",cluster="repaired"}', value: 1}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="WeeddBackupProofOverdue",cluster="unread"}', value: 1}

  - name: S3 without a leader, during an election, and before its founding
    interval: 1m
    input_series:
      - {series: 'weedd_names_served{cluster="down"}', values: "1x9 0x130"}
      - {series: 'weedd_names_waiting{cluster="down"}', values: "0x140"}
      - {series: 'weedd_raft_leader_known{cluster="down"}', values: "1x140"}
      - {series: 'weedd_names_served{cluster="election"}', values: "1x9 0 1x130"}
      - {series: 'weedd_names_waiting{cluster="election"}', values: "0x140"}
      - {series: 'weedd_raft_leader_known{cluster="election"}', values: "1x140"}
      - {series: 'weedd_names_served{cluster="new"}', values: "0x140"}
      - {series: 'weedd_names_waiting{cluster="new"}', values: "1x140"}
      - {series: 'weedd_raft_leader_known{cluster="new"}', values: "1x140"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 11m, exp_samples: []}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="WeeddS3Down",cluster="down"}', value: 1}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 2h
        exp_samples:
          - {labels: '{alertname="WeeddS3Down",cluster="down"}', value: 1}
          - {labels: '{alertname="WeeddS3Waits",cluster="new"}', value: 1}

  - name: errors of S3
    interval: 1m
    input_series:
      - {series: 'weedd_s3_requests_total{cluster="failing",code="200"}', values: "0+90x30"}
      - {series: 'weedd_s3_requests_total{cluster="failing",code="503"}', values: "0+10x30"}
      - {series: 'weedd_requests_total{cluster="failing",api="s3",kind="read",code="503"}', values: "0+10x30"}
      - {series: 'weedd_s3_requests_total{cluster="probing",code="200"}', values: "0+50x30"}
      - {series: 'weedd_s3_requests_total{cluster="probing",code="501"}', values: "0+50x30"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="WeeddS3Errors",cluster="failing"}', value: 1}

  - name: members and disks of the metadata
    interval: 1m
    input_series:
      - {series: 'weedd_names_served{cluster="behind"}', values: "1x40"}
      - {series: 'weedd_names_members_current{cluster="behind"}', values: "2x40"}
      - {series: 'weedd_raft_voters_alive{cluster="behind"}', values: "3x40"}
      - {series: 'weedd_names_served{cluster="host-down"}', values: "1x40"}
      - {series: 'weedd_names_members_current{cluster="host-down"}', values: "4x40"}
      - {series: 'weedd_raft_voters_alive{cluster="host-down"}', values: "4x40"}
      - {series: 'weedd_names_disk_full{cluster="full"}', values: "0x24 1x20"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 29m, exp_samples: []}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="WeeddNamesDegraded",cluster="behind"}', value: 1}
          - {labels: '{alertname="WeeddNamesDiskFull",cluster="full"}', value: 1}

  - name: quotas, access keys and the audit log
    interval: 1m
    input_series:
      - {series: 'weedd_s3_bucket_quota_used_ratio{cluster="a",bucket="logs"}', values: "0.95x30"}
      - {series: 'weedd_s3_bucket_quota_used_ratio{cluster="a",bucket="photos"}', values: "0.89x30"}
      - {series: 'weedd_s3_bucket_overdue{cluster="a",bucket="db"}', values: "1x30"}
      - {series: 'weedd_s3_bucket_overdue{cluster="a",bucket="logs"}', values: "0x30"}
      - {series: 'weedd_s3_access_keys_expiring{cluster="a"}', values: "0x30"}
      - {series: 'weedd_s3_access_keys_expiring{cluster="soon"}', values: "2x30"}
      - {series: 'weedd_s3_audit_lines_total{cluster="a",result="written"}', values: "0+10x30"}
      - {series: 'weedd_s3_audit_lines_total{cluster="a",result="dropped"}', values: "7x30"}
      - {series: 'weedd_s3_audit_lines_total{cluster="full",result="dropped"}', values: "0x14 3x15"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: 'count by (alertname, cluster, bucket) (ALERTS{alertstate="firing"})'
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="WeeddAccessKeyExpires",cluster="soon"}', value: 1}
          - {labels: '{alertname="WeeddBucketNearQuota",cluster="a",bucket="logs"}', value: 1}
          - {labels: '{alertname="WeeddBucketOverdue",cluster="a",bucket="db"}', value: 1}
          - {labels: '{alertname="WeeddAuditLogDrops",cluster="full"}', value: 1}

  - name: losses of S3
    interval: 1m
    input_series:
      - {series: 'weedd_s3_lost_blobs{cluster="lost"}', values: "3x10"}
      - {series: 'weedd_names_damaged{cluster="damaged"}', values: "1x10"}
      - {series: 'weedd_s3_missing_encryption_keys{cluster="locked"}', values: "1x10"}
      - {series: 'weedd_s3_missing_encryption_keys{cluster="well"}', values: "1 0x9"}
      - {series: 'weedd_s3_ports{cluster="closed"}', values: "0x10"}
      - {series: 'weedd_names_served{cluster="closed"}', values: "1x10"}
      - {series: 'weedd_s3_lost_blobs{cluster="well"}', values: "0x10"}
      - {series: 'weedd_names_damaged{cluster="well"}', values: "1 0x9"}
      - {series: 'weedd_s3_ports{cluster="well"}', values: "1x10"}
      - {series: 'weedd_names_served{cluster="well"}', values: "1x10"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 1m, exp_samples: []}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="WeeddObjectsLost",cluster="lost"}', value: 1}
          - {labels: '{alertname="WeeddNamesDamaged",cluster="damaged"}', value: 1}
          - {labels: '{alertname="WeeddEncryptionKeyMissing",cluster="locked"}', value: 1}
          - {labels: '{alertname="WeeddS3HasNoPort",cluster="closed"}', value: 1}

  - name: garbage of S3
    interval: 1m
    input_series:
      - {series: 'weedd_s3_sweep_waits{cluster="sweep"}', values: "1x70"}
      - {series: 'weedd_s3_garbage_overdue_seconds{cluster="overdue"}', values: "22000x70"}
      - {series: 'weedd_names_time_ahead_seconds{cluster="ahead"}', values: "86400x70"}
      - {series: 'weedd_s3_sweep_waits{cluster="well"}', values: "0x70"}
      - {series: 'weedd_s3_garbage_overdue_seconds{cluster="well"}', values: "3600x70"}
      - {series: 'weedd_names_time_ahead_seconds{cluster="well"}', values: "1x70"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 59m, exp_samples: []}
      - expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})'
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="WeeddS3KeepsGarbage",cluster="sweep"}', value: 1}
          - {labels: '{alertname="WeeddS3KeepsGarbage",cluster="overdue"}', value: 1}
          - {labels: '{alertname="WeeddS3KeepsGarbage",cluster="ahead"}', value: 1}

  # The leader of the metadata changes after ten minutes, and its successor is scraped two minutes later.
  - name: targets
    interval: 1m
    input_series:
      - {series: 'weedd_s3_target_oldest_seconds{instance="a",target="away",kind="replica"}', values: "0+60x10 stale"}
      - {series: 'weedd_s3_target_oldest_seconds{instance="b",target="away",kind="replica"}', values: "_x13 780+60x10"}
      - {series: 'weedd_s3_target_oldest_seconds{instance="a",target="busy",kind="mirror"}', values: "300x370"}
      - {series: 'weedd_s3_target_incomplete{instance="a",target="large",kind="mirror"}', values: "1x10 stale"}
      - {series: 'weedd_s3_target_incomplete{instance="b",target="large",kind="mirror"}', values: "_x13 1x360"}
      - {series: 'weedd_s3_target_incomplete{instance="a",target="busy",kind="mirror"}', values: "1x60 0x310"}
      - {series: 'weedd_s3_target_dropped_events{instance="b",target="app",kind="webhook"}', values: "_x13 0x2 7x5 0x5"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 15m, exp_samples: []}
      - expr: 'count by (alertname, target) (ALERTS{alertstate="firing"})'
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="WeeddTargetBehind",target="away"}', value: 1}
          - {labels: '{alertname="WeeddEventsDropped",target="app"}', value: 1}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 5h59m, exp_samples: []}
      - expr: 'count by (alertname, target) (ALERTS{alertstate="firing"})'
        eval_time: 6h
        exp_samples: [{labels: '{alertname="WeeddTargetIncomplete",target="large"}', value: 1}]

  - name: clocks
    interval: 1m
    input_series:
      - {series: 'weedd_master_clock_offset_seconds{address="a:8080"}', values: "0x9 -11x20"}
      - {series: 'weedd_master_clock_offset_seconds{address="b:8080"}', values: "9x30"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 19m, exp_samples: []}
      - expr: 'count by (alertname, address) (ALERTS{alertstate="firing"})'
        eval_time: 20m
        exp_samples: [{labels: '{alertname="WeeddClocksApart",address="a:8080"}', value: 1}]

  - name: versions
    interval: 4m
    input_series:
      - {series: 'weedd_build_info{instance="a",version="1",goversion="go1"}', values: "1x370"}
      - {series: 'weedd_build_info{instance="b",version="1",goversion="go1"}', values: "1 _x370"}
      - {series: 'weedd_build_info{instance="b",version="2",goversion="go2"}', values: "_ 1x370"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 24h, exp_samples: []}
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 24h8m
        exp_samples: [{labels: '{alertname="WeeddVersionsDiffer"}', value: 1}]

  - name: open files
    interval: 1m
    input_series:
      - {series: 'process_open_fds{job="weedd",instance="a"}', values: "81x20"}
      - {series: 'process_max_fds{job="weedd",instance="a"}', values: "100x20"}
      - {series: 'process_open_fds{job="weedd",instance="b"}', values: "79x20"}
      - {series: 'process_max_fds{job="weedd",instance="b"}', values: "100x20"}
      - {series: 'process_open_fds{job="node",instance="a"}', values: "99x20"}
      - {series: 'process_max_fds{job="node",instance="a"}', values: "100x20"}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9m, exp_samples: []}
      - expr: 'count by (alertname, instance) (ALERTS{alertstate="firing"})'
        eval_time: 10m
        exp_samples: [{labels: '{alertname="WeeddOpenFiles",instance="a"}', value: 1}]
