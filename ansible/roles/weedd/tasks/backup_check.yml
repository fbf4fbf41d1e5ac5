---
- name: Check that a backup directory is set
  ansible.builtin.assert:
    that: weedd_backup is match('https?://[^/@?#]+/[^@?#]+$' if weedd_backup_credentials else '/')
    fail_msg: >-
      Set weedd_backup to the absolute path of the backup directory, as in -e weedd_backup=/mnt/backup/weedd.
      Or set it to a bucket as https://HOST/BUCKET, and weedd_backup_credentials to a file like ~/.aws/credentials.
    quiet: true
  run_once: true

- name: Check that the host for backups belongs to the cluster
  ansible.builtin.assert:
    that:
      - weedd_backup_node in weedd_members | map(attribute='inventory_hostname')
      - weedd_backup_anywhere | bool or 'master' in hostvars[weedd_backup_node].weedd_roles
    fail_msg: >-
      In group_vars/weedd.yml, set weedd_backup_host to a host of the cluster that is not leaving,
      instead of "{{ weedd_backup_node }}". It needs the role master, or its address in access.admin.
      {{ '' if weedd_backup_in_bucket | bool else "Mount the backups' disk or share there first." }}
    quiet: true
  run_once: true
