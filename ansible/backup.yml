---
# Runs "weedd backup" on one host, weedd_backup_host, while the cluster keeps running. The cluster need not
# be whole, and no other host is contacted by Ansible. It removes old backups only with weedd_backup_prune.
#   ansible-playbook backup.yml -e weedd_backup=/mnt/backup/weedd

- name: Back up the cluster
  hosts: weedd:!weedd_leaving
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Make a backup
      ansible.builtin.import_role:
        name: weedd
        tasks_from: backup
