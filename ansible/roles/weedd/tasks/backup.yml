---
- name: Check the settings for backups
  ansible.builtin.import_tasks: backup_check.yml

- name: Check that the run includes the host for backups
  ansible.builtin.import_tasks: backup_limit.yml

- name: Back up on that host
  when: inventory_hostname == weedd_backup_node
  block:
    - name: Create the directory if it is missing
      ansible.builtin.import_tasks: backup_dir.yml

    - name: Run weedd backup
      ansible.builtin.command:
        argv: "{{ weedd_as_user + ['weedd', 'backup', weedd_backup, '--master', weedd_backup_masters] }}"
      environment: "{{ weedd_backup_env }}"
      register: weedd_saved
      changed_when: true

    - name: Show what was saved
      ansible.builtin.debug:
        msg: "{{ weedd_saved.stdout_lines | default([]) }}"
