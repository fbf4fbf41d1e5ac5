---
# Replaces SeaweedFS with weedd, on the same data directories and ports. With --check it shows
# what would happen, and changes nothing. migrate_back.yml undoes the migration.

- name: Check the migration
  hosts: weedd:!weedd_leaving
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Inspect SeaweedFS and check that nothing would be lost
      ansible.builtin.import_role:
        name: weedd
        tasks_from: seaweedfs

    - name: Check the hosts and the configuration
      ansible.builtin.import_role:
        name: weedd
        tasks_from: check
      when: ansible_check_mode

# site.yml stops SeaweedFS when everything else is ready (roles/weedd/tasks/migrate.yml). It does not wait until the
# volumes are adopted, because that takes as long as reading them.
- name: Roll out weedd
  ansible.builtin.import_playbook: site.yml
  vars:
    weedd_whole: "{{ weedd_weed.processes | length == 0 }}"
  when: not ansible_check_mode
