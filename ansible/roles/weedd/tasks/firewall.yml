---
- name: Install or remove the firewall rules
  ansible.builtin.include_tasks: "firewall_{{ 'on' if weedd_firewall else 'off' }}.yml"
  when: not weedd_blank
