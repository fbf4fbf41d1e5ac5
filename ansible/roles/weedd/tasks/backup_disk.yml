---
# Without its disk or share, the directory for backups is an empty place on the system disk. Changes nothing.
# The packaged service makes the same checks before each backup.

- name: Look at the disk for backups
  ansible.builtin.shell:
    cmd: |
      set -eu
      dir=$(realpath -m -- {{ weedd_backup | quote }})
      path=$dir
      until [ -e "$path/." ]; do path=${path%/*}; done # this also wakes an automounter
      nearest=$path/
      path=$dir
      while [ -n "$path" ]; do
        if findmnt --fstab --mountpoint "$path" >/dev/null && ! findmnt --mountpoint "$path" >/dev/null; then
          echo "unmounted $path"; exit
        fi
        path=${path%/*}
      done
      device() { findmnt --noheadings --raw --output MAJ:MIN --target "$1" | tail -n 1; }
      if [ "$(device "$nearest")" != "$(device /)" ]; then
        echo mounted
      elif ls "$dir" 2>/dev/null | grep -qxE 'weedd-backup|runs|[0-9]{8}T[0-9]{6}Z'; then
        echo "system disk, in use"
      else
        echo "system disk, new"
      fi
  register: weedd_backup_disk
  changed_when: false
  check_mode: false

- name: Check that the disk for backups is mounted
  ansible.builtin.assert:
    that: weedd_backup_disk.stdout is not match('unmounted ')
    fail_msg: >-
      On {{ inventory_hostname }}, {{ weedd_mount_point }} is in /etc/fstab, but is not mounted,
      so backups would go to the disk below it. Run "mount {{ weedd_mount_point | quote }}" there,
      and run the playbook again. {{ weedd_backup_later }}
    quiet: true
  vars:
    weedd_mount_point: "{{ weedd_backup_disk.stdout.partition(' ')[2] }}"

- name: Check that backups do not begin on the system disk
  ansible.builtin.assert:
    that: weedd_backup_disk.stdout != 'system disk, new' or weedd_backup_on_system_disk | bool
    fail_msg: >-
      {{ inventory_hostname }} is to make the backups{{ '' if weedd_backup_host else ', as the first master' }}.
      But {{ weedd_backup }} has no backups there, and would be on its system disk.
      Mount the backups' disk or share on {{ inventory_hostname }}, add it to /etc/fstab, and run the playbook again.
      If another host has it, set "weedd_backup_host: NAME" in group_vars/weedd.yml.
      If you do want backups on the system disk, set "weedd_backup_on_system_disk: true" there.
      {{ weedd_backup_later }}
    quiet: true

- name: Warn of backups on the system disk
  ansible.builtin.debug:
    msg: >-
      WARNING: the backups in {{ weedd_backup }} are on the system disk of {{ inventory_hostname }}, and go on there.
      If you want that, set "weedd_backup_on_system_disk: true" in group_vars/weedd.yml.
      Otherwise move them away, and mount their disk or share.
  when: weedd_backup_disk.stdout == 'system disk, in use' and not weedd_backup_on_system_disk | bool
