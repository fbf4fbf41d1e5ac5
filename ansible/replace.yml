---
# Replaces permanently dead hosts with new ones. In the inventory, list the new hosts in the group
# weedd, and the dead hosts in weedd and weedd_leaving; remove the dead hosts from both afterwards.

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

- name: Remove the dead hosts from the cluster
  hosts: weedd_operators[0]
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Check that the hosts are dead
      ansible.builtin.import_role:
        name: weedd
        tasks_from: dead

    - name: Remove the dead masters
      ansible.builtin.import_role:
        name: weedd
        tasks_from: remove

    - name: Start rebuilding their copies
      ansible.builtin.import_role:
        name: weedd
        tasks_from: drain

- name: Start the new hosts
  ansible.builtin.import_playbook: start.yml

- name: Finish rebuilding the copies
  hosts: weedd_operators[0]
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Wait until all copies are rebuilt
      ansible.builtin.import_role:
        name: weedd
        tasks_from: drained

- name: Update the other hosts
  ansible.builtin.import_playbook: roll.yml

- name: Say what is left to do
  hosts: weedd_operators[0]
  gather_facts: false
  tasks:
    - name: Warn of the replaced hosts
      ansible.builtin.debug:
        msg: >-
          WARNING: {{ groups['weedd_leaving'] | default([]) | join(', ') }} must never start weedd again: a master would
          rejoin, and count toward the majority. Unplug it, or wipe its system disk. Then remove it from the inventory.
