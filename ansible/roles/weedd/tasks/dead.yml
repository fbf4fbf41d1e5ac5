---
- name: Check that the leaving hosts do not respond
  ansible.builtin.wait_for:
    host: "{{ item.weedd_address }}"
    port: "{{ weedd_internal_port }}"
    state: stopped
    timeout: 5
    msg: The host still responds. To replace it, stop weedd there. To drain it first, use decommission.yml.
  loop: "{{ weedd_leavers }}"
  loop_control:
    label: "{{ item.weedd_address }}"
