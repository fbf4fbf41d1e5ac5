---
# A timer that somebody has set up by hand stays. So do the backups and their key, and one that is running goes on.

- name: Look for a timer for backups that Ansible has set up
  ansible.builtin.stat:
    path: /etc/systemd/system/weedd-backup.timer.d/ansible.conf
  register: weedd_timer

# Not the module systemd: after a downgrade the package may have no such unit.
- name: Stop and remove the timer for backups # noqa: command-instead-of-module
  ansible.builtin.shell:
    cmd: |
      set -eu
      if systemctl is-active --quiet weedd-backup.timer; then systemctl stop weedd-backup.timer; fi
      cd /etc/systemd/system
      rm -f timers.target.wants/weedd-backup.timer weedd-backup.service.d/ansible.conf
      rm -f /etc/weedd/backup.env /etc/weedd/backup.credentials
      rm weedd-backup.timer.d/ansible.conf
      systemctl daemon-reload
  changed_when: true
  when: weedd_timer.stat.exists
