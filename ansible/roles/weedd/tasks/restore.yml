---
- name: Check the settings for backups
  ansible.builtin.import_tasks: backup_check.yml

- name: Check that the run includes the host for backups
  ansible.builtin.import_tasks: backup_limit.yml

- name: Restore from that host
  when: inventory_hostname == weedd_backup_node
  block:
    - name: Copy the files that open the backups
      ansible.builtin.import_tasks: backup_files.yml

    # By itself weedd restores access keys only into a store that has none, but site.yml has added the declared ones.
    # A store with objects is in use, and must not get revoked keys back.
    - name: Find out whether S3 has objects
      ansible.builtin.command:
        argv: [weedd, s3, bucket, list, --json, --master, "{{ weedd_backup_masters }}"]
      environment: "{{ weedd_backup_env }}"
      register: weedd_listed
      changed_when: false
      when: weedd_s3_keys | length > 0 and not weedd_restore_only

    - name: Run weedd restore
      ansible.builtin.command:
        argv: "{{ weedd_as_user + ['weedd', 'restore', weedd_backup, '--master', weedd_backup_masters]
          + weedd_backup_flags
          + ([weedd_restore_only] if weedd_restore_only else [])
          + (['--at', weedd_restore_at | string] if weedd_restore_at else [])
          + (['--keys'] if weedd_listed.stdout is defined
          and (weedd_listed.stdout | from_json).buckets | sum(attribute='objects') == 0 else []) }}"
      environment: "{{ weedd_backup_env }}"
      register: weedd_restored
      changed_when: true

    - name: Show what was restored
      ansible.builtin.debug:
        msg: "{{ weedd_restored.stdout_lines | default([]) }}"
