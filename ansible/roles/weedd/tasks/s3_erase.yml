---
# Runs after the leaving hosts were removed from the masters. Until then the others may need them
# for a majority of the names.

- name: Delete the metadata of S3
  ansible.builtin.file:
    path: /var/lib/weedd/names
    state: absent
  delegate_to: "{{ item | default('') or inventory_hostname }}"
  loop: "{{ groups['weedd_leaving'] | default([]) }}"
