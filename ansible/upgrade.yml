---
# Installs another version, one host at a time, the leader last. It starts only if the cluster
# is whole. To downgrade, give it an older package; one that is too old for the cluster is refused.
#   ansible-playbook upgrade.yml -e weedd_package=dist/weedd_VERSION_amd64.deb

- name: Check the cluster
  hosts: weedd:!weedd_leaving
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check that the cluster can lose one node
      ansible.builtin.import_role:
        name: weedd
        tasks_from: bears

- name: Roll out the package
  ansible.builtin.import_playbook: site.yml
