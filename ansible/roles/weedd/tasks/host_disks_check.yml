---
# With other disks in its configuration, weedd would begin an empty store, and leave the old one lying.

- name: Check that the inventory names the disks
  ansible.builtin.assert:
    that: weedd_host_disks | length > 0 and 'disks' not in weedd_settings
    fail_msg: >-
      This host has the key disks. List its mount points in weedd_host_disks, and not in weedd_settings.
      The playbooks do not turn such a store into another kind; see HOST-DISKS.md.
    quiet: true

- name: Check that the other variables fit weedd_host_disks
  ansible.builtin.assert:
    that:
      - groups[weedd_group] | length == 1
      - weedd_disks | length == 0 and not weedd_floating_address
      - weedd_host_disks | reject('match', '(/[^/*{]+)+$') | list | length == 0
    fail_msg: >-
      weedd_host_disks is for an inventory with one host, without weedd_disks and weedd_floating_address.
      It lists each mount point by its absolute path, without a pattern or a slash at the end.
    quiet: true

# A store that exists may lack a disk.
- name: Check that a new store has its disks, and hides no other store
  ansible.builtin.shell:
    cmd: |
      set -- {{ weedd_host_disks | map('quote') | join(' ') }}
      {% if 'runs disks' not in weedd_host.stdout_lines %}
      if [ -e /etc/weedd/weedd.toml ] || [ -e /var/lib/weedd/node-id ]; then
        echo "this host has a store without the key disks; convert it as HOST-DISKS.md says," \
          "or give it up: stop weedd, and move /etc/weedd/weedd.toml and the files in /var/lib/weedd away" >&2; exit 1
      fi
      {% else %}
      if grep -qE '^ *(data *=|\[\[volume.disks)' /etc/weedd/weedd.toml; then
        echo "finish the conversion, and remove data and [[volume.disks]] from /etc/weedd/weedd.toml" >&2; exit 1
      fi
      {% endif %}
      for disk; do [ ! -e "$disk/weedd-node/label" ] || exit 0; done
      for disk in $(sed -n 's/^disks *=//p' /etc/weedd/weedd.toml 2>/dev/null | tr '[]",' ' '); do
        [ -e "$disk/weedd-node/label" ] || continue
        echo "$disk has this host's store, and none of weedd_host_disks has it" >&2; exit 1
      done
      for disk; do
        findmnt --mountpoint "$disk" >/dev/null && continue
        echo "nothing is mounted on $disk, and a new store needs all its disks" >&2; exit 1
      done
  changed_when: false
  check_mode: false

- name: Read which disks are in use
  ansible.builtin.command:
    argv: [weedd, disk, list, --json, --master, "{{ weedd_here }}"]
  environment: "{{ weedd_here_env }}"
  register: weedd_in_use
  changed_when: false
  check_mode: false
  when: weedd_host.stdout_lines[0] == 'active'

- name: Check that no disk in use is left out
  ansible.builtin.assert:
    that: weedd_left_out | length == 0
    fail_msg: >-
      weedd_host_disks lacks {{ weedd_left_out | join(', ') }}, which the store uses.
      To give up a disk, first run "weedd disk remove PATH" on the host.
    quiet: true
  vars:
    weedd_left_out: "{{ (weedd_in_use.stdout | default('{}', true) | from_json).disks | default([])
      | selectattr('state', 'in', ['working', 'starting']) | map(attribute='path')
      | reject('in', weedd_host_disks) | list }}"

# The firewall would cut them off.
- name: Check that no other host has joined the store
  ansible.builtin.assert:
    that: (weedd_cluster.stdout | default('{}', true) | from_json).nodes | default([], true) | selectattr('alive')
      | map(attribute='url') | map('regex_replace', ':[0-9]+$', '') | unique | length <= 1
    fail_msg: This store has other hosts, and the playbooks manage a host with disks only while it is alone.
    quiet: true
