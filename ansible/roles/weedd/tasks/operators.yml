---
# Commands about leaving hosts must run on a host with a running master, because by default
# masters accept them only from localhost.

- name: Check that weedd_leaving has a host
  ansible.builtin.assert:
    that: weedd_leavers | length > 0
    fail_msg: The group weedd_leaving is empty. In the inventory, add the host to that group as well.
    quiet: true
  run_once: true

- name: Find out whether weedd is running # noqa: command-instead-of-module
  ansible.builtin.command:
    argv: [systemctl, is-active, weedd.service]
  register: weedd_active
  changed_when: false
  failed_when: false
  check_mode: false

- name: Group the hosts with a running master
  ansible.builtin.group_by:
    key: "{{ 'weedd_operators' if weedd_active.stdout == 'active' and 'master' in weedd_roles else 'weedd_others' }}"
  changed_when: false

- name: Check that a master is running
  ansible.builtin.assert:
    that: groups['weedd_operators'] | default([]) | length > 0
    fail_msg: No master is running on any of the remaining hosts.
    quiet: true
  run_once: true
