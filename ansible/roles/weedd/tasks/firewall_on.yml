---
- name: Install nftables
  ansible.builtin.apt:
    name: nftables
  when: weedd_host.stdout_lines | select('match', '/.*/nft$') | length == 0

- name: Create the directories for the firewall
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    owner: root
    group: root
    mode: "0755"
  loop:
    - /etc/weedd
    - /etc/systemd/system/nftables.service.d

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

- name: Write the drop-in for nftables
  ansible.builtin.template:
    src: nftables.conf.j2
    dest: /etc/systemd/system/nftables.service.d/weedd.conf
    owner: root
    group: root
    mode: "0644"
  register: weedd_rules_dropin

- name: Load the rules, now and at every boot
  ansible.builtin.systemd:
    name: weedd-firewall.service
    enabled: true
    state: "{{ 'reloaded' if weedd_rules.changed or 'rules loaded' not in weedd_host.stdout_lines else 'started' }}"
    daemon_reload: "{{ weedd_rules_unit.changed or weedd_rules_dropin.changed }}"
  when: not (ansible_check_mode and weedd_rules_unit.changed)
