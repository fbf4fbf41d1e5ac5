---
# SeaweedFS reads only the 10+4 layout of shards, and on three hosts weedd makes 4+2.
- name: Read the cluster status
  ansible.builtin.include_tasks: view.yml

- name: Show how many volumes are in shards
  ansible.builtin.debug:
    msg: >-
      The volumes in shards ({{ weedd_coding.coded.volumes }}) will first be turned back into copies. This needs
      {{ weedd_coding.coded.bytes | human_readable }} of free space for each copy. weedd status shows the progress.
  vars:
    weedd_coding: "{{ (weedd_view.stdout | from_json).coding }}"
  when: weedd_coding.coded.volumes > 0
  run_once: true

- name: Turn all volumes in shards back into copies
  ansible.builtin.command:
    argv: [weedd, code, --undo, --all, --json, --master, "{{ weedd_here }}"]
  environment: "{{ weedd_here_env }}"
  register: weedd_coded
  until: weedd_coded is succeeded and 'volumes' not in weedd_coded.stdout | from_json
  retries: "{{ weedd_drain_tries }}"
  delay: 5
  changed_when: false
  when: "'master' in weedd_roles and not ansible_check_mode"
