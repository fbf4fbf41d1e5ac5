---
# If --limit leaves out the host that is to get the timer, the host that has it keeps it.

- name: Set up or remove the timer for backups
  ansible.builtin.include_tasks:
    file: "backup_timer_{{ 'on' if weedd_backup_schedule and inventory_hostname == weedd_backup_node else 'off' }}.yml"
  when:
    - not weedd_blank
    - not (weedd_backup_schedule and ansible_limit is defined and weedd_backup_node not in ansible_play_hosts_all)
