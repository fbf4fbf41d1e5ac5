---
# Otherwise every task would be skipped, and the run would seem to have succeeded.

- name: Check that --limit does not leave out the host for backups
  ansible.builtin.assert:
    that: weedd_backup_node in ansible_play_hosts
    fail_msg: --limit leaves out {{ weedd_backup_node }}. To use another host, name it with -e weedd_backup_host=NAME.
    quiet: true
  run_once: true
