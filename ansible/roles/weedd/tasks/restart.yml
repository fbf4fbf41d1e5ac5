---
# Restarts a running node once the cluster can do without it, and waits until both are healthy again.

- name: Find out whether the node waits for a new disk
  when: weedd_locked_out and weedd_whole | bool
  block:
    - name: Read the cluster status
      ansible.builtin.include_tasks: view.yml

    - name: Record whether the node misses a directory
      ansible.builtin.set_fact:
        weedd_new_disk: "{{ (weedd_view.stdout | from_json).nodes | selectattr('alive')
          | selectattr('url', '==', weedd_address ~ ':' ~ weedd_volume_port) | map(attribute='disks') | flatten
          | selectattr('missing', 'defined') | length > 0 }}"

- name: Check that the cluster can do without the node
  ansible.builtin.include_tasks: "{{ 'others' if weedd_new_disk | default(false) else 'whole' }}.yml"

- name: Restart weedd
  ansible.builtin.systemd:
    name: weedd.service
    state: restarted
    daemon_reload: true

- name: Wait until the node and the cluster are healthy again
  ansible.builtin.include_tasks: healthy.yml
