---
# Never restarts keepalived: that would move the address, and break connections.

- name: Install keepalived
  ansible.builtin.apt:
    name: [keepalived, curl, iproute2, nftables]
    update_cache: true
    install_recommends: false
  when: "'can float' not in weedd_host.stdout_lines and not ansible_check_mode" # a dry run fetches no package lists

# A later release needs the file only beside 0.5.0, and for a downgrade to it.
- name: Write the settings of the floating address
  ansible.builtin.template:
    src: floating.env.j2
    dest: /etc/weedd/floating.env
    owner: root
    group: root
    mode: "0644"

- name: Find out whether keepalived has these settings
  ansible.builtin.shell:
    cmd: grep -q ^FOLLOWS= "$LOADED" || cmp /etc/weedd/floating.env "$LOADED" # after 0.5.0 it follows them by itself
  environment:
    LOADED: /run/keepalived-weedd/floating.env
  register: weedd_floating_loaded
  changed_when: false
  failed_when: false
  check_mode: false

- name: Enable and reload keepalived
  ansible.builtin.systemd:
    name: weedd-floating.service
    enabled: true
    state: "{{ 'started' if weedd_floating_loaded.rc == 0 else 'reloaded' }}"
  when: not (ansible_check_mode and weedd_install)
