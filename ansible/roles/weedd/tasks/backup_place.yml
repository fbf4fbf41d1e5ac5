---
- name: Create the directory if it is missing
  ansible.builtin.include_tasks: backup_dir.yml
  when: not weedd_backup_in_bucket | bool

- name: Copy the files that open the backups
  ansible.builtin.import_tasks: backup_files.yml
