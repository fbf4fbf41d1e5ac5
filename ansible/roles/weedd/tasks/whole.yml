---
- name: Wait until nothing is missing
  ansible.builtin.command:
    argv: [weedd, status, --whole, --wait, "{{ weedd_wait }}s", --master, "{{ weedd_ask }}"]
  environment: "{{ weedd_env }}"
  changed_when: false
  when: weedd_whole | bool
