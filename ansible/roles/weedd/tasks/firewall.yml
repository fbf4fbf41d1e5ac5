---
- name: Install or remove the firewall rules
  ansible.builtin.include_tasks: "firewall_{{ 'on' if weedd_firewall | bool else 'off' }}.yml"
  when: not weedd_blank
