---
# Backups, Prometheus and balancers are set up last, each on a host that the inventory chooses. This finds out
# beforehand whether such a host is lost, or lacks what the duty needs. Changes nothing.

- name: Check the settings for backups
  ansible.builtin.import_tasks: backup_check.yml
  when: weedd_backup_schedule is truthy

- name: Check the settings for balancers
  ansible.builtin.import_tasks: balancer_check.yml
  when: weedd_balancers | length > 0

# Such a host need not be lost: it may keep its duty after it has left the cluster, or be known to ssh alone.
# Not ignore_unreachable: in ansible-core 2.14 a run_once task then ends the playbook, with success.
- name: Try the hosts with a duty that are leaving, or not in the inventory
  ansible.builtin.wait_for_connection:
    timeout: 10
  delegate_to: "{{ item or inventory_hostname }}"
  loop: "{{ ([weedd_prometheus] + weedd_balancers) | select | unique | reject('in', weedd_staying + ['localhost']) }}"
  vars:
    weedd_staying: "{{ groups['all'] | reject('in', groups['weedd_leaving'] | default([])) }}"
  register: weedd_tried
  failed_when: false # only a failure has a msg
  check_mode: false
  run_once: true

- name: Check that no lost host has a duty
  ansible.builtin.assert:
    that: weedd_lost | length == 0
    fail_msg: >-
      {% if weedd_prometheus in weedd_lost %}weedd_prometheus names {{ weedd_prometheus }}, which cannot be reached.
      In group_vars/weedd.yml, name another host, as in "weedd_prometheus: {{ inventory_hostname }}",
      or delete that line to do without Prometheus.
      {% endif %}{% for host in weedd_balancers if host in weedd_lost %}weedd_balancers lists {{ host }},
      which cannot be reached. In group_vars/weedd.yml, take it off that list, or put another host in its place.
      {% endfor %}Then run the playbook again.
    quiet: true
  vars:
    weedd_lost: "{{ weedd_tried.results | default([]) | selectattr('msg', 'defined') | map(attribute='item') }}"
  run_once: true

- name: Check the disk for backups
  ansible.builtin.include_tasks: backup_disk.yml
  when: weedd_backup_schedule is truthy and inventory_hostname == weedd_backup_node
    and not weedd_backup_in_bucket | bool
