---
- name: Copy the key and the credentials for backups
  ansible.builtin.copy:
    src: "{{ item.source }}"
    dest: /etc/weedd/{{ item.name }}
    owner: root
    group: root
    mode: "0600"
    backup: "{{ item.name.endswith('.key') }}" # older backups may need the key that was there
  diff: false
  loop: "{{ weedd_backup_files }}"
  when: not (ansible_check_mode and weedd_install | default(false))
