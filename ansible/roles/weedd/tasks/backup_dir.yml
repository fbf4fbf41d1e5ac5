---
# The files of a backup belong to weedd, whether the timer or backup.yml has written them.

# Also after duties.yml: a share may have gone since, and the directory must not be created below it.
- name: Check the disk for backups
  ansible.builtin.import_tasks: backup_disk.yml

- name: Prepare the backup directory
  ansible.builtin.shell:
    cmd: |
      set -eu
      dir={{ weedd_backup | quote }}
      writable() { setpriv --reuid=weedd --regid=weedd --init-groups test -w "$dir"; }
      writable && exit
      if [ -f "$dir/weedd-backup" ]; then # root has written it, or a host where weedd had another id
        chown -R weedd:weedd "$dir/"
      elif ls "$dir" 2>/dev/null | grep -qvxE 'lost\+found|[#@].*|[0-9]{8}T[0-9]{6}Z'; then
        echo "$dir has other files than backups, so it is not given to weedd; name a new directory" >&2; exit 1
      else
        install -d -o weedd -g weedd -m 750 "$dir"
      fi
      writable || { echo "the user weedd may not enter a directory above $dir" >&2; exit 1; }
      echo prepared
  register: weedd_backup_dir
  changed_when: weedd_backup_dir.stdout == 'prepared'
