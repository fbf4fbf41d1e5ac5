---
# After check.yml, which sets weedd_install and weedd_blank.

- name: Install the package
  ansible.builtin.include_tasks: package.yml
  when: weedd_install

- name: Skip the rest of the dry run on a new host
  ansible.builtin.debug:
    msg: The remaining tasks need the package installed, so a dry run cannot show their changes.
  when: weedd_blank

- name: Configure and start the node
  ansible.builtin.include_tasks: node.yml
  when: not weedd_blank
