---
# Drains running hosts, then removes them from the cluster. In the inventory, list them in both
# groups, weedd and weedd_leaving; remove them from both afterwards.

- name: Check the remaining hosts
  hosts: weedd:!weedd_leaving
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Find a running master
      ansible.builtin.import_role:
        name: weedd
        tasks_from: operators

    - name: Check the hosts for backups, Prometheus and balancers
      ansible.builtin.import_role:
        name: weedd
        tasks_from: duties

    - name: Check that enough hosts remain
      ansible.builtin.import_role:
        name: weedd
        tasks_from: bears

- name: Drain the leaving hosts
  hosts: weedd_operators[0]
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Start the drain
      ansible.builtin.import_role:
        name: weedd
        tasks_from: drain

    - name: Wait for the drain
      ansible.builtin.import_role:
        name: weedd
        tasks_from: drained

- name: Retire the leaving hosts
  hosts: weedd_leaving
  become: true
  gather_facts: false
  serial: 1
  max_fail_percentage: 0
  tasks:
    - name: Stop weedd and remove its keys
      ansible.builtin.import_role:
        name: weedd
        tasks_from: retire

- name: Update the list of masters
  hosts: weedd_operators[0]
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Remove the leaving masters
      ansible.builtin.import_role:
        name: weedd
        tasks_from: remove

    - name: Delete the secrets of S3 on the leaving hosts
      ansible.builtin.import_role:
        name: weedd
        tasks_from: s3_erase

- name: Update the remaining hosts
  ansible.builtin.import_playbook: site.yml
