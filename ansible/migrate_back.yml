---
# Undoes migrate.yml: stops weedd everywhere, and starts SeaweedFS's processes again as they
# were, on the same directories. Files written in the meantime are kept.

- name: Check that SeaweedFS can take over
  hosts: weedd:!weedd_leaving
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check that all data is where SeaweedFS expects it
      ansible.builtin.import_role:
        name: weedd
        tasks_from: migrate_back_check

- name: Stop weedd on all hosts
  hosts: weedd:!weedd_leaving
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Stop and disable weedd
      ansible.builtin.systemd:
        name: weedd.service
        enabled: false
        state: stopped

- name: Go back to SeaweedFS
  hosts: weedd:!weedd_leaving
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Give the directories back and start SeaweedFS
      ansible.builtin.import_role:
        name: weedd
        tasks_from: migrate_back
