---
- name: Read the cluster status
  ansible.builtin.include_tasks: view.yml

# A master that became the leader after a node went down may know only the node's id.
- name: Check that the cluster knows the address of every node
  ansible.builtin.assert:
    that: weedd_unknown | length == 0
    fail_msg: >-
      The cluster does not know the address of {{ weedd_unknown | join(', ') }}.
      If that is a leaving node, run weedd drain with its id.
    quiet: true
  vars:
    weedd_unknown: "{{ (weedd_view.stdout | from_json).nodes | selectattr('url', '==', '') | map(attribute='id')
      | reject('in', (weedd_view.stdout | from_json).drains | default([]) | map(attribute='node')) }}"
  when: weedd_leaving_nodes | length < weedd_leavers | selectattr('weedd_roles', 'contains', 'volume') | length

- name: Start draining the leaving nodes
  ansible.builtin.command:
    argv: [weedd, drain, "{{ item.id }}", --master, "{{ weedd_here }}"]
  environment: "{{ weedd_here_env }}"
  loop: "{{ weedd_leaving_nodes }}"
  loop_control:
    label: "{{ item.url }}"
  changed_when: true
