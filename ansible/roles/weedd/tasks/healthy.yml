---
- name: Wait until the node is ready
  ansible.builtin.uri:
    url: "{{ weedd_scheme }}://{{ weedd_address }}:{{ item }}/readyz"
    ca_path: "{{ weedd_tls_ca or omit }}"
  loop: "{{ weedd_public_ports }}"
  register: weedd_answer
  until: weedd_answer is succeeded
  retries: "{{ weedd_tries }}"
  delay: 1
  when: not ansible_check_mode

- name: Check that the cluster is whole
  ansible.builtin.include_tasks: whole.yml
