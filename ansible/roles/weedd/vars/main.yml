---
# Values derived from the inventory. Hosts in weedd_leaving do not count as members.
# Lists must have the same order in every run, because a changed file restarts its node. Since ansible-core 2.16 the
# filters for sets do not keep it. A setting from -e NAME=VALUE is a string, so convert it wherever it is used.
weedd_leavers: "{{ groups['weedd_leaving'] | default([]) | map('extract', hostvars) }}"
weedd_members: "{{ groups[weedd_group] | reject('in', groups['weedd_leaving'] | default([]))
  | map('extract', hostvars) }}"
weedd_nodes: "{{ weedd_members | map(attribute='weedd_address') }}"
weedd_master_hosts: "{{ weedd_members | selectattr('weedd_roles', 'contains', 'master')
  | map(attribute='inventory_hostname') }}"
weedd_masters: "{{ weedd_members | selectattr('weedd_roles', 'contains', 'master') | map(attribute='weedd_address')
  | product([':' ~ weedd_master_port]) | map('join') }}"
# The value for --master. With TLS it has both schemes, because some hosts may not have switched yet.
weedd_ask: "{{ (['https://', ''] if weedd_scheme == 'https' else ['']) | product(weedd_masters)
  | map('join') | join(',') }}"
# The certificate for masters that demand one, and the authority of the nodes' certificates.
weedd_certified: "{{ weedd_settings.tls.ca | default('') != '' or weedd_settings.tls.master_ca | default('') != '' }}"
weedd_env:
  WEED_HTTPS_CLIENT_CA: "{{ weedd_tls_ca }}"
  WEED_HTTPS_CLIENT_CERT: "{{ weedd_client_cert or (weedd_settings.tls.cert if weedd_certified | bool else '') }}"
  WEED_HTTPS_CLIENT_KEY: "{{ weedd_client_key or (weedd_settings.tls.key if weedd_certified | bool else '') }}"
# The same for the master on this host, which takes orders from localhost. Its certificate need not have that name.
weedd_here: "{{ weedd_scheme }}://localhost:{{ weedd_master_port }}"
weedd_here_env: "{{ weedd_env | combine({'WEED_HTTPS_CLIENT_INSECURE_SKIP_VERIFY': 'true'}) }}"

# A port may be set as 9333 or as "10.0.0.5:9333".
weedd_master_port: "{{ (weedd_settings.master.http | default(9333) | string).split(':') | last }}"
weedd_volume_port: "{{ (weedd_settings.volume.http | default(8080) | string).split(':') | last }}"
# The read-only port, which is open to everybody regardless of weedd_clients; "" if there is none.
weedd_strangers_port: "{{ (weedd_settings.volume.public | default('') | string).split(':') | last
  if 'volume' in weedd_roles and (weedd_settings.volume.public | default(0) | string) != '0' else '' }}"
weedd_scheme: "{{ 'https' if weedd_tls | bool or weedd_settings.tls.cert | default('') else 'http' }}"
weedd_internal_port: "{{ weedd_settings.internal.port | default(9332) }}"
weedd_gossip_port: "{{ weedd_settings.gossip.port | default(7946) }}"
# With weedd_host_disks, the nodes of the disks have these instead.
weedd_first_disk_port: "{{ weedd_settings.disk_ports | default(9400) }}"
weedd_disk_ports: "{{ weedd_first_disk_port }}-{{ weedd_first_disk_port | int + 131 }}"
weedd_public_ports: "{{ {'master': weedd_master_port, 'volume': weedd_volume_port} | dict2items
  | selectattr('key', 'in', weedd_roles) | map(attribute='value') }}"
# The gRPC ports: by default the HTTP port + 10000; 0 means none.
weedd_grpc_master: "{{ (weedd_settings.master.grpc
  | default(weedd_master_port | int + 10000) | string).split(':') | last }}"
weedd_grpc_volume: "{{ (weedd_settings.volume.grpc
  | default(weedd_volume_port | int + 10000) | string).split(':') | last }}"
weedd_grpc_ports: "{{ {'master': weedd_grpc_master, 'volume': weedd_grpc_volume} | dict2items
  | selectattr('key', 'in', weedd_roles) | map(attribute='value') | reject('equalto', '0') | list }}"
weedd_s3_port: "{{ (weedd_settings.s3.http | default(9000) | string).split(':') | last }}"
weedd_s3_ports: "{{ [weedd_s3_port, (weedd_settings.s3.website | default(0) | string).split(':') | last]
  | reject('equalto', '0') | list }}"
# The ports that are open to weedd_clients alone.
weedd_client_ports: "{{ weedd_public_ports + weedd_grpc_ports
  + (weedd_s3_ports if weedd_s3 | bool and 'master' in weedd_roles else []) }}"

# Where the controller keeps the certificates of weedd_tls.
weedd_tls_dir: "{{ weedd_key_file | dirname | realpath }}/tls"

# The hosts beside the cluster. A store with S3 alone shows its metrics only to the addresses that it lists.
weedd_balancer_addresses: "{{ weedd_balancers | map('extract', hostvars) | map('host_address') }}"
weedd_monitors: "{{ [weedd_prometheus] | select('in', groups['all']) | map('extract', hostvars) | map('host_address')
  | select('match', '[0-9.]+$') if weedd_s3_only | default(false) | bool else [] }}"

# Whether this host may hold the floating address, and all that may (after check.yml). A leaving master counts while it
# runs in the cluster: it would take the address if the holder fell silent for it.
weedd_floats: "{{ weedd_floating_address is truthy and 'master' in weedd_roles }}"
weedd_floating_peers: "{{ (weedd_masters + weedd_live_masters | select('in', weedd_leavers
  | map(attribute='weedd_address') | product([':' ~ weedd_master_port]) | map('join') | list) | list)
  | map('regex_replace', ':[0-9]+$', '') | sort }}"
weedd_live_masters: "{{ (weedd_cluster.stdout | default('{}', true) | from_json).masters | default([], true)
  | selectattr('alive') | map(attribute='address') | list }}"

# Everybody can read weedd.toml, so it names a file for each URL. Only the check, before those exist, gets the URLs.
weedd_channel_files: "{{ range(1, weedd_alerts_to | length + 1) | map('string')
  | map('regex_replace', '^', '/etc/weedd/ansible-alerts-') | product(['.url']) | map('join') | list }}"
weedd_heartbeat_file: "{{ '/etc/weedd/ansible-heartbeat.url' if weedd_alerts_heartbeat is truthy else '' }}"
weedd_url_files: "{{ dict(weedd_channel_files | zip(weedd_alerts_to) | list
  + [[weedd_heartbeat_file, weedd_alerts_heartbeat]] | selectattr(0) | list) if 'master' in weedd_roles else {} }}"
weedd_alerts_keys:
  to: "{{ weedd_alerts_to if weedd_checking | default(false) else weedd_channel_files }}"
  heartbeat: "{{ weedd_alerts_heartbeat if weedd_checking | default(false) else weedd_heartbeat_file }}"
  name: "{{ weedd_alerts_name | default('', true) | string }}"
weedd_alerts_section: "{{ weedd_alerts_keys | dict2items | selectattr('value') | items2dict
  if 'master' in weedd_roles else {} }}"

# weedd_settings, with the keys that other variables stand for.
weedd_access: "{{ {'proxies': weedd_balancer_addresses, 'monitor': weedd_monitors} | dict2items | selectattr('value')
  | items2dict | combine({'s3_only': weedd_s3_only | bool} if weedd_s3_only is defined else {}) }}"
weedd_all_settings: "{{ weedd_settings
  | combine({'access': weedd_access} if weedd_access else {},
  {'alerts': weedd_alerts_section} if weedd_alerts_section else {}, recursive=true, list_merge='append_rp') }}"

weedd_s3_declared: "{{ weedd_s3_keys + weedd_s3_buckets + weedd_s3_policies + weedd_s3_groups }}"
# The files on the controller with the secrets of weedd_s3_keys, in the same order.
weedd_s3_secret_files: "{{ weedd_s3_keys | secret_files(weedd_key_file | dirname) }}"
# The keys for encryption at rest. Those that a host already has stay in effect without any here (after check.yml).
weedd_encryption_keys: "{{ (weedd_s3_encryption_key | string).splitlines() | map('regex_replace', '#.*', '')
  | map('trim') | select | list }}"
weedd_encrypts: "{{ weedd_encryption_keys | length > 0
  or 's3-encryption.key' in weedd_host.stdout_lines | default([]) }}"
# Whether S3 must be served at the end of this run (after check.yml).
weedd_s3_due: "{{ weedd_whole | bool and weedd_master_hosts | reject('in', ansible_play_hosts) | length == 0
  and (not ansible_check_mode or weedd_master_hosts | map('extract', hostvars, 'weedd_host')
  | map(attribute='stdout_lines') | reject('contains', 'serves s3') | length == 0) }}"

weedd_mounts: "{{ weedd_disks | selectattr('mount', 'defined') | map(attribute='mount')
  | unique(case_sensitive=true) }}"
weedd_folders: "{{ (weedd_disks | map(attribute='path') + weedd_disks | selectattr('index', 'defined')
  | map(attribute='index')) | unique(case_sensitive=true) }}"
# The packaged unit may write below /srv/weedd.
weedd_writable: "{{ weedd_folders + weedd_host_disks | reject('match', '/srv/weedd/') | list }}"

# How often a wait is repeated: every second, and every five seconds. With 0, Ansible would not look at the result.
weedd_tries: "{{ [weedd_wait | int, 1] | max }}"
weedd_drain_tries: "{{ [weedd_drain_wait | int // 5, 1] | max }}"

# Where the package installs the alert rules on a node.
weedd_alerts: /usr/share/weedd/prometheus/weedd.rules.yml

# Whether the package is already installed, judging by its file name.
weedd_same: "{{ weedd_package | basename is match('weedd_' ~ (weedd_host.stdout_lines[1] | regex_escape) ~ '_') }}"

# Volume servers of the leaving hosts, as the cluster knows them (after view.yml).
weedd_leaving_nodes: "{{ (weedd_view.stdout | from_json).nodes | selectattr('url', 'in', weedd_leavers
  | map(attribute='weedd_address') | product([':' ~ weedd_volume_port]) | map('join')) }}"

# The host for backups. It is an admin at its own master, and at the others only if they list its address.
# In a store with S3 alone it has the admin token, which all masters accept.
weedd_backup_node: "{{ weedd_backup_host or weedd_master_hosts | first | default('') }}"
weedd_backup_anywhere: "{{ weedd_s3_only | default(false) | bool
  or hostvars[weedd_backup_node].weedd_address in weedd_settings.access.admin | default([]) }}"
weedd_backup_masters: "{{ [weedd_scheme ~ '://'] | product(weedd_masters) | map('join') | join(',')
  if weedd_backup_anywhere | bool else weedd_here }}"
weedd_backup_env: "{{ weedd_env if weedd_backup_anywhere | bool or weedd_scheme == 'http' else weedd_here_env }}"
weedd_backup_in_bucket: "{{ weedd_backup is match('https?://') }}"
# The way out, if the storage for backups cannot be had, and the cluster needs a playbook now.
weedd_backup_later: "{{ 'To run site.yml or replace.yml without nightly backups for now, add -e weedd_backup_schedule='
  if weedd_backup_schedule else '' }}"
weedd_backup_keep_flags: "{{ weedd_backup_keep | dictsort | map('join', ' ') | map('regex_replace', '^', '--keep-')
  | join(' ') }}"
# The files that open a backup, with their names in /etc/weedd, and those of them that the inventory has.
weedd_backup_known_files:
  - source: "{{ weedd_backup_age_key }}"
    name: backup-age.key
    variable: BACKUP_AGE_KEY
    flag: --age-key=/etc/weedd/backup-age.key
  - source: "{{ weedd_backup_credentials }}"
    name: backup.credentials
    variable: BACKUP_CREDENTIALS
    flag: --credentials=/etc/weedd/backup.credentials
weedd_backup_files: "{{ weedd_backup_known_files | selectattr('source') | list }}"
weedd_backup_flags: "{{ weedd_backup_files | map(attribute='flag') | list }}"
# The names under which systemd gives the files for TLS to the backup service. Only root may be able to read them.
weedd_tls_files:
  WEED_HTTPS_CLIENT_CA: ca.pem
  WEED_HTTPS_CLIENT_CERT: client.pem
  WEED_HTTPS_CLIENT_KEY: client.key
# Runs a command that writes as the user weedd, and can read those files.
weedd_as_user:
  - setpriv
  - --reuid=weedd
  - --regid=weedd
  - --init-groups
  - --inh-caps=+dac_read_search
  - --ambient-caps=+dac_read_search

# What happens to SeaweedFS's volumes, and the keys that its processes sign tokens with (after
# seaweedfs.yml on all hosts).
weedd_outlook: "{{ dict(ansible_play_hosts | zip(ansible_play_hosts | map('extract', hostvars, 'weedd_weed')))
  | seaweedfs_outlook(weedd_settings.master.adopt | default(true), weedd_signing) }}"
weedd_signing: "{{ ansible_play_hosts | map('extract', hostvars, 'weedd_weed_keys') | selectattr('signing', 'defined')
  | map(attribute='signing') }}"

# Keys for tokens are files next to the cluster key. A key that a host already has stays in effect without such a file
# (after check.yml).
weedd_token_keys: "{{ query('fileglob', (weedd_key_file | dirname) ~ '/jwt-write.key',
  (weedd_key_file | dirname) ~ '/jwt-read.key') }}"
weedd_credentials: "{{ (weedd_token_keys | map('basename') + weedd_host.stdout_lines | select('match', 'jwt-'))
  | unique | sort }}"

# The status without its list of volumes, which is long in a large cluster. An older weedd always has that list.
weedd_status_json: >-
  case "$(weedd status --help)" in *--limit*) page=--limit=0;; *) page=;; esac;
  weedd status --json $page --master {{ weedd_ask | quote }}
