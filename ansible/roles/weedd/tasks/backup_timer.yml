---
- name: Set up or remove the timer for backups
  ansible.builtin.include_tasks:
    file: "backup_timer_{{ 'on' if weedd_backup_schedule and inventory_hostname == weedd_backup_node else 'off' }}.yml"
  when: not weedd_blank
