---
- name: Check that there are three masters and two volume servers
  ansible.builtin.assert:
    that:
      - weedd_masters | length >= 3
      - weedd_members | selectattr('weedd_roles', 'contains', 'volume') | length >= 2
    fail_msg: >-
      With fewer than three masters or two volume servers, requests fail while a node restarts.
      If that is acceptable, run site.yml instead.
    quiet: true

- name: Wait until every node is ready and nothing is missing
  ansible.builtin.include_tasks: healthy.yml
  when: not ansible_check_mode
