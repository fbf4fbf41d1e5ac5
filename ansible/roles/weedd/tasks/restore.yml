---
- name: Check the settings for backups
  ansible.builtin.import_tasks: backup_check.yml

- name: Check that the run includes the host for backups
  ansible.builtin.import_tasks: backup_limit.yml

- name: Restore from that host
  when: inventory_hostname == weedd_backup_node
  block:
    - name: Run weedd restore
      ansible.builtin.command:
        argv: "{{ weedd_as_user + ['weedd', 'restore', weedd_backup, '--master', weedd_backup_masters]
          + (['--at', weedd_restore_at | string] if weedd_restore_at else []) }}"
      environment: "{{ weedd_backup_env }}"
      register: weedd_restored
      changed_when: true

    - name: Show what was restored
      ansible.builtin.debug:
        msg: "{{ weedd_restored.stdout_lines | default([]) }}"
