---
# Runs after seaweedfs.yml, on a host that is ready for weedd. From here on clients wait. It is safe to
# interrupt this anywhere and run it again, because SeaweedFS's processes are recorded first.

- name: Stop SeaweedFS
  seaweedfs:
    state: stopped
  register: weedd_stopped

- name: Mark SeaweedFS's directories and give them to the user weedd
  ansible.builtin.shell:
    cmd: |
      set -eu
      {% for process in weedd_stopped.before %}
      {% for dir in process.dirs %}
      touch {{ dir | quote }}/.weedd-disk
      chown -Rc weedd:weedd {{ [dir, process.index] | select | map('quote') | join(' ') }}
      {% endfor %}
      {% endfor %}
  register: weedd_given
  changed_when: weedd_given.stdout | length > 0
