---
# Inspects SeaweedFS, shows what a migration would do, and checks that nothing would be lost. Changes nothing
# on the hosts.

- name: Find SeaweedFS's processes and volumes
  seaweedfs:
  register: weedd_weed
  check_mode: false

- name: Read SeaweedFS's signing keys
  seaweedfs:
    state: keys
  register: weedd_weed_keys
  no_log: true
  check_mode: false
  when: weedd_weed.processes | length > 0

- name: Show what will happen to the volumes
  ansible.builtin.debug:
    msg: "{{ weedd_outlook.told }}"
  run_once: true
  when: weedd_signing | length > 0

- name: Check that nothing would be lost
  ansible.builtin.assert:
    that: weedd_lacks | length == 0
    fail_msg: "{{ weedd_lacks }}"
    quiet: true
  vars:
    weedd_lacks: "{{ weedd_weed | seaweedfs_misfits(weedd_disks, weedd_roles,
      {'master': weedd_master_port, 'volume': weedd_volume_port}, weedd_settings,
      {'data_center': weedd_data_center, 'rack': weedd_rack}, weedd_address)
      + (weedd_outlook.refused if inventory_hostname == ansible_play_hosts | first else []) }}"

- name: Save the signing keys next to the cluster key
  ansible.builtin.copy:
    content: "{{ weedd_signing | map(attribute=item) | flatten | first }}\n"
    dest: "{{ weedd_key_file | dirname }}/jwt-{{ item }}.key"
    mode: "0600"
  loop: "{{ ['write', 'read'] if weedd_signing | length > 0 else [] }}"
  when: not ansible_check_mode and weedd_signing | map(attribute=item) | flatten | first | length > 0
  no_log: true
  delegate_to: localhost
  become: false
  run_once: true
