---
- name: Install nftables
  ansible.builtin.apt:
    name: nftables
  when: weedd_host.stdout_lines | select('match', '/.*/nft$') | length == 0

- name: Create /etc/weedd
  ansible.builtin.file:
    path: /etc/weedd
    state: directory
    owner: root
    group: root
    mode: "0755"

- name: Write the firewall rules
  ansible.builtin.template:
    src: firewall.nft.j2
    dest: /etc/weedd/firewall.nft
    owner: root
    group: root
    mode: "0644"
    validate: nft --check --file %s
  register: weedd_rules

- name: Write the firewall unit
  ansible.builtin.template:
    src: weedd-firewall.service.j2
    dest: /etc/systemd/system/weedd-firewall.service
    owner: root
    group: root
    mode: "0644"
  register: weedd_rules_unit

- name: Load the rules, now and at every boot
  ansible.builtin.systemd:
    name: weedd-firewall.service
    enabled: true
    state: "{{ 'reloaded' if weedd_rules.changed else 'started' }}"
    daemon_reload: "{{ weedd_rules_unit.changed }}"
  when: not (ansible_check_mode and weedd_rules_unit.changed)
