---
- name: Look for the firewall unit
  ansible.builtin.stat:
    path: /etc/systemd/system/weedd-firewall.service
  register: weedd_rules_unit

- name: Stop and disable the firewall unit
  ansible.builtin.systemd:
    name: weedd-firewall.service
    enabled: false
    state: stopped
  when: weedd_rules_unit.stat.exists

- name: Remove the firewall unit and rules
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop:
    - /etc/systemd/system/weedd-firewall.service
    - /etc/systemd/system/nftables.service.d/weedd.conf
    - /etc/weedd/firewall.nft

- name: Make systemd forget them
  ansible.builtin.systemd:
    daemon_reload: true
  when: weedd_rules_unit.stat.exists
