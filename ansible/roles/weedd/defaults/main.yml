---
# meta/argument_specs.yml describes each of these.
weedd_package: "{{ query('fileglob', playbook_dir ~ '/../dist/weedd_*_amd64.deb') | sort | last | default('') }}"
weedd_key_file: "{{ inventory_dir }}/cluster.key"
weedd_group: weedd
weedd_data_center: ""
weedd_rack: ""
weedd_disks: []
weedd_host_disks: []
weedd_settings: {}
weedd_s3: "{{ weedd_s3_only | default(false) }}"
weedd_s3_keys: []
weedd_s3_buckets: []
weedd_s3_policies: []
weedd_s3_groups: []
weedd_s3_encryption_key: "{{ query('file', *query('fileglob', (weedd_key_file | dirname) ~ '/s3-encryption.key'))
  | join }}"
weedd_s3_abandon: false
weedd_alerts_to: []
weedd_alerts_heartbeat: ""
weedd_alerts_name: ""
weedd_firewall: true
weedd_clients: []
weedd_floating_address: ""
weedd_balancers: []
weedd_balancer_port: 443
weedd_tls: false
weedd_tls_names: []
weedd_tls_ca: "{{ '/etc/weedd/tls/ca.pem' if weedd_tls | bool else '' }}"
weedd_client_cert: ""
weedd_client_key: ""
weedd_wait: 600
weedd_whole: true
weedd_drain_wait: 86400
weedd_backup: ""
weedd_backup_credentials: ""
weedd_backup_age_key: ""
weedd_backup_host: ""
weedd_backup_on_system_disk: false
weedd_backup_schedule: ""
weedd_backup_keep: {last: 3, daily: 7, weekly: 4}
weedd_backup_prune: false
weedd_backup_prove_days: ""
weedd_backup_overdue: 36h
weedd_restore_at: ""
weedd_restore_only: ""
weedd_prometheus: ""
weedd_prometheus_install: false
weedd_prometheus_dir: /etc/prometheus/weedd
weedd_prometheus_labels: {}
