---
# Restarts a running node once the cluster can do without it, and waits until both are healthy again.

- name: Check that the cluster is whole
  ansible.builtin.include_tasks: whole.yml

- name: Restart weedd
  ansible.builtin.systemd:
    name: weedd.service
    state: restarted
    daemon_reload: true

- name: Wait until the node and the cluster are healthy again
  ansible.builtin.include_tasks: healthy.yml
