---
# Copies every volume once, from its primary to a directory on the same host, while the cluster
# keeps running. Of a volume in shards, each host saves its own shards. The backup has everything
# that was acknowledged before it began. README.md explains what it is for, and how to
# restore it.
#   ansible-playbook backup.yml -e weedd_backup=/mnt/backup/weedd

- name: Prepare the backup
  hosts: weedd:!weedd_leaving
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Choose one timestamp for all hosts
      ansible.builtin.set_fact:
        weedd_stamp: "{{ now(utc=true).strftime('%Y%m%dT%H%M%SZ') }}"
      run_once: true

    - name: Check that the cluster is whole
      ansible.builtin.import_role:
        name: weedd
        tasks_from: whole

- name: Back up the volumes
  hosts: weedd:!weedd_leaving
  become: true
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Copy and verify the volumes
      ansible.builtin.import_role:
        name: weedd
        tasks_from: backup
