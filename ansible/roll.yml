---
# The second part of site.yml, after start.yml: updates the running hosts, one at a time.

- name: Update the running hosts one at a time, the leader and the holder of the floating address last
  hosts: weedd_turn_on:weedd_turn_leader:weedd_turn_holder
  become: true
  gather_facts: false
  serial: 1
  max_fail_percentage: 0
  roles:
    - role: weedd

- name: Check the cluster, and update S3, backups, balancers and Prometheus
  hosts: weedd:!weedd_leaving
  become: true
  gather_facts: false
  tasks:
    - name: Wait until every node is ready and nothing is missing
      ansible.builtin.include_role:
        name: weedd
        tasks_from: healthy
      when: not ansible_check_mode

    - name: Update the keys and buckets of S3
      ansible.builtin.include_role:
        name: weedd
        tasks_from: s3
      when: weedd_s3 | default(weedd_s3_only) | default(false) | bool

    - name: Update the timer for backups
      ansible.builtin.include_role:
        name: weedd
        tasks_from: backup_timer

    - name: Update the balancers
      ansible.builtin.include_role:
        name: weedd
        tasks_from: balancers
      when: weedd_balancers | default([]) | length > 0

    - name: Update the files for Prometheus
      ansible.builtin.include_role:
        name: weedd
        tasks_from: prometheus
