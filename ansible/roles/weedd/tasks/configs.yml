---
# Writes the configuration to a file on the controller, for reading and for tests.

- name: Write the configuration
  ansible.builtin.template:
    src: weedd.toml.j2
    dest: "{{ weedd_configs }}/host-{{ weedd_address }}.toml"
    mode: "0644"
