---
# Checks that the role can be applied, and records the state of the host. Makes no lasting
# changes, so it runs in check mode, too.

- name: Check that there is a package to install
  ansible.builtin.assert:
    that: weedd_package | length > 0
    fail_msg: There is no package; run "make packages", or name one with -e weedd_package=FILE.
    quiet: true

# Ansible's own check accepts a string where a list or a dictionary belongs, but does not convert it.
- name: Check that no list or dictionary is given as a string
  ansible.builtin.assert:
    that: weedd_strings | length == 0
    fail_msg: >-
      {{ weedd_strings | join(', ') }} must be a list or a dictionary. On the command line write JSON,
      as in -e '{"weedd_clients": ["10.0.0.0/8"]}'.
    quiet: true
  vars:
    weedd_strings: "{{ dict(weedd_roles=weedd_roles, weedd_disks=weedd_disks, weedd_settings=weedd_settings,
      weedd_clients=weedd_clients, weedd_prometheus_labels=weedd_prometheus_labels, weedd_backup_keep=weedd_backup_keep,
      weedd_s3_keys=weedd_s3_keys, weedd_s3_buckets=weedd_s3_buckets, weedd_balancers=weedd_balancers,
      weedd_s3_policies=weedd_s3_policies, weedd_s3_groups=weedd_s3_groups,
      weedd_tls_names=weedd_tls_names, weedd_host_disks=weedd_host_disks, weedd_alerts_to=weedd_alerts_to)
      | dict2items | selectattr('value', 'string') | selectattr('value') | map(attribute='key') }}"

- name: Check that the address is IPv4, for the firewall
  ansible.builtin.assert:
    that: weedd_address is match('[0-9.]+$')
    fail_msg: The firewall needs an IPv4 address, not {{ weedd_address }}. Use one, or set weedd_firewall to false.
    quiet: true
  when: weedd_firewall | bool

- name: Check the settings for S3
  ansible.builtin.import_tasks: s3_check.yml
  when: weedd_s3 | bool or weedd_s3_only | default(false) | bool or 's3' in weedd_settings
    or weedd_s3_declared | length > 0

- name: Check the hosts for backups, Prometheus and balancers
  ansible.builtin.import_tasks: duties.yml

- name: Check the settings for TLS
  ansible.builtin.include_tasks: tls_check.yml
  when: weedd_tls | bool

- name: Inspect the host # noqa: command-instead-of-module
  ansible.builtin.shell:
    cmd: |
      if ! test -d /run/systemd/system || ! command -v dpkg-deb >/dev/null; then
        echo "this host is not Debian with systemd" >&2; exit 1
      fi
      for mount in {{ weedd_mounts | map('quote') | join(' ') }}; do
        mountpoint -q "$mount" && continue
        echo "nothing is mounted on $mount: volumes would go to the system disk" >&2; exit 1
      done
      systemctl is-active weedd.service || true
      dpkg-query --show --showformat '${Version}\n' weedd 2>/dev/null || echo none
      test -d /etc/weedd && echo used || echo blank
      echo "address $(sed -n 's/^address = "\(.*\)"$/\1/p' /etc/weedd/weedd.toml 2>/dev/null)"
      command -v nft && nft list table inet weedd >/dev/null 2>&1 && echo 'rules loaded'
      grep -qsx '\[s3\]' /etc/weedd/weedd.toml && systemctl --quiet is-active weedd.service && echo 'serves s3'
      grep -qs '^# Written by Ansible' /etc/weedd/floating.env && sed -n 's/^ADDRESS=/floats /p' /etc/weedd/floating.env
      sed '/^ *\[[[a-z]/q' /etc/weedd/weedd.toml 2>/dev/null | grep -q '^ *disks *=' && echo 'runs disks'
      {% if weedd_floats | bool %}
      test -e /run/keepalived-weedd/floating.env && echo 'floating runs'
      (for program in keepalived curl nft ss; do command -v $program >/dev/null || exit; done) && echo 'can float'
      ip -oneline -4 address | awk '{ print "has", $4 }'
      {% endif %}
      cd /etc/weedd 2>/dev/null && ls jwt-write.key jwt-read.key s3-encryption.key 2>/dev/null || true
  register: weedd_host
  changed_when: false
  check_mode: false

- name: Check the floating address
  ansible.builtin.include_tasks: floating_check.yml
  when: weedd_floats | bool

# systemd would ignore a schedule that it cannot read, and leave the timer without any.
- name: Check the schedule for backups
  ansible.builtin.command:
    argv: [systemd-analyze, calendar, --, "{{ weedd_backup_schedule }}"]
  changed_when: false
  check_mode: false
  when: weedd_backup_schedule is truthy and inventory_hostname == weedd_backup_node

# A command, because it finds the admin token of a store with S3 alone.
- name: Find the leader # noqa: command-instead-of-shell
  ansible.builtin.shell:
    cmd: "{{ weedd_status_json }}"
  environment: "{{ weedd_env }}"
  register: weedd_cluster
  changed_when: false
  check_mode: false
  failed_when: false
  when: weedd_host.stdout_lines[0] == 'active' and 'master' in weedd_roles

- name: Check the disks of a store on one host
  ansible.builtin.include_tasks: host_disks_check.yml
  when: weedd_host_disks | length > 0 or 'runs disks' in weedd_host.stdout_lines or 'disks' in weedd_settings

- name: Check the configuration with the version to install
  check_mode: false
  block:
    - name: Create a temporary directory
      ansible.builtin.tempfile:
        state: directory
        prefix: weedd-
      register: weedd_try
      changed_when: false

    - name: Upload the package
      ansible.builtin.copy:
        src: "{{ weedd_package }}"
        dest: "{{ weedd_try.path }}/weedd.deb"
        mode: "0600"
      changed_when: false
      when: not weedd_same

    - name: Write the configuration to check
      ansible.builtin.template:
        src: weedd.toml.j2
        dest: "{{ weedd_try.path }}/weedd.toml"
        mode: "0600"
      vars:
        weedd_checking: true
      diff: false # it has the URLs for alerts
      changed_when: false

    # The real cluster key is not needed here: any valid key will do.
    - name: Run weedd config check
      ansible.builtin.shell:
        cmd: |
          set -eu -o pipefail
          umask 077
          test ! -e weedd.deb || dpkg-deb --extract weedd.deb .
          head -c 32 /dev/urandom | base64 >cluster.key
          PATH=$PWD/usr/bin:$PATH
          # Releases before 0.4.0 refuse the key name.
          if ! weedd config default | grep -E '^#?name = ' >/dev/null; then
            sed -i '/^name = /d' weedd.toml
            echo "this version has no names for nodes" >&2
          fi
          weedd config default | grep -E '^#?stop_delay = ' >/dev/null || echo "this version has no s3.stop_delay" >&2
          weedd config check --config weedd.toml >&2
          test -e weedd.deb || exit 0
          # The first two releases do not print their protocol version. The second one brought "weedd balance".
          usr/bin/weedd version | sed -n 's/^protocol //p' | grep . ||
            if usr/bin/weedd balance --help >/dev/null 2>&1; then echo 2; else echo 1; fi
          dpkg-deb --field weedd.deb Version
        chdir: "{{ weedd_try.path }}"
        executable: /bin/bash
      environment:
        CREDENTIALS_DIRECTORY: "{{ weedd_try.path }}"
      register: weedd_good
      changed_when: false
  always:
    - name: Remove the temporary directory
      ansible.builtin.file:
        path: "{{ weedd_try.path }}"
        state: absent
      changed_when: false

# Nobody can reach a node that still uses its host's old address, so it counts as not running.
- name: Find out whether the address has changed
  ansible.builtin.set_fact:
    weedd_moved: "{{ weedd_host.stdout_lines[0] == 'active'
      and weedd_host.stdout_lines[3] not in ['address ', 'address ' ~ weedd_address] }}"

# All hosts use the first response: queried at different moments, none or two of them may claim to be the leader.
- name: Decide what to do on this host, and when
  ansible.builtin.set_fact:
    weedd_turn: "{{ 'off' if weedd_host.stdout_lines[0] != 'active' or weedd_moved
      else 'holder' if weedd_host.stdout_lines | select('match', 'has ' ~ weedd_floating_address ~ '/') | list
      else 'leader' if weedd_leader == weedd_address ~ ':' ~ weedd_master_port else 'on' }}"
    weedd_install: "{{ not weedd_same and weedd_host.stdout_lines[1] != weedd_good.stdout_lines[-1] }}"
    weedd_named: "{{ 'has no names for nodes' not in weedd_good.stderr }}"
    weedd_blank: "{{ ansible_check_mode and weedd_host.stdout_lines[2] == 'blank' }}"
  vars:
    weedd_leader: "{{ ansible_play_hosts | map('extract', hostvars, 'weedd_cluster')
      | map(attribute='stdout', default='') | select | map('from_json')
      | map(attribute='leader.address', default='') | select | first | default('') }}"

- name: Check that the version to install is not too old for the cluster
  when: weedd_install | bool and weedd_turn != 'off'
  block:
    - name: Read the state of the cluster
      ansible.builtin.command:
        argv: [weedd, status, --json, --master, "{{ weedd_ask }}"]
      environment: "{{ weedd_env }}"
      register: weedd_before
      changed_when: false
      failed_when: false
      check_mode: false

    # The first two releases do not report the oldest one, so nothing is refused while they run.
    - name: Refuse a package that cannot run the cluster
      ansible.builtin.assert:
        that: weedd_good.stdout_lines[0] | int >= weedd_oldest.protocol | default(0)
        fail_msg: >-
          Version {{ weedd_good.stdout_lines[-1] }} speaks protocol {{ weedd_good.stdout_lines[0] }}, but the cluster
          has used protocol {{ weedd_oldest.protocol | default(0) }}, so that version cannot run it.
          Nothing was changed. "weedd status" shows the oldest release that can.
        quiet: true
      vars:
        weedd_oldest: "{{ (weedd_before.stdout | default('{}', true) | from_json).oldest_release | default({}) }}"
