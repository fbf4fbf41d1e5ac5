---
- name: Check that a backup directory is set
  ansible.builtin.assert:
    that: weedd_backup | length > 0
    fail_msg: Name the destination with -e weedd_backup=DIRECTORY. Each host writes to its own directory of that name.
    quiet: true

- name: Read the cluster status
  ansible.builtin.include_tasks: view.yml

# A volume file only grows, and a compaction replaces it with a new file. So a copy of a file in
# use is the volume as it was at some moment, at worst with a partial record at the end.
# The script truncates that record, rebuilds the index, and reads every record back.
# A volume in shards is on no host as a whole, so each host saves its copy of it: first the files
# that describe the log, then the log, which only grows.
- name: Copy and verify the volumes
  ansible.builtin.shell:
    cmd: |
      set -euo pipefail
      umask 027
      mkdir -p {{ weedd_backup | quote }}
      cd {{ weedd_backup | quote }}
      rm -rf unfinished
      mkdir unfinished
      cd unfinished
      copy() { # DIRECTORY VOLUME
        local file
        for file in "$1/$2".dat "$1"/*_"$2".dat; do
          [ ! -e "$file" ] || ionice -c 3 cp --reflink=auto -- "$file" "${file%.dat}.vif" .
        done
      }
      {% for copy in weedd_led %}
      copy {{ copy.dir | quote }} {{ copy.volume }}
      {% endfor %}
      if [ "$(find . -name '*.dat' | wc -l)" != {{ weedd_led | length }} ]; then
        echo "some volumes whose primary is on this host were not found" >&2; exit 1
      fi
      if [ {{ weedd_led | length }} != 0 ]; then
        weedd volume fix --all .
        weedd volume check .
        find . -type f ! -name '*.dat' ! -name '*.idx' ! -name '*.vif' -delete
      fi
      part() { # DIRECTORY VOLUME
        local mark base log
        for mark in "$1/$2".wcode "$1"/*_"$2".wcode; do
          [ -e "$mark" ] || continue
          base=${mark%.wcode} log=${mark%.wcode}.wlog
          [ -e "$log" ] || log=$base.dat
          ionice -c 3 cp --reflink=auto --sparse=always -- "$base".{wcode,wcopy,wckpt,vif,idx} \
            "$log" "$base".ec[0-9][0-9] .
        done
        weedd volume check . --volume "$2"
      }
      {% for copy in weedd_parts %}
      part {{ copy.dir | quote }} {{ copy.volume }}
      {% endfor %}
      sync --file-system .
      mv ../unfinished ../{{ weedd_stamp }}
    executable: /bin/bash
  changed_when: true
  when: "'volume' in weedd_roles"

- name: Show where the backup is
  ansible.builtin.debug:
    msg: "{{ weedd_led | length }} volumes, and this host's shards of {{ weedd_parts | length }} more,
      are in {{ weedd_backup }}/{{ weedd_stamp }}"
