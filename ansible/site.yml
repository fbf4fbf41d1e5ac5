---
# Brings every host to the state in the inventory. Use it for the first rollout, a changed setting,
# another version, or to fix drift. Hosts that are not running come first, then the others one at a
# time, the leader last. A running node is restarted only while the cluster is whole. The run stops
# at the first host that does not come back healthy.

- name: Check all hosts, and start those that are not running
  ansible.builtin.import_playbook: start.yml

- name: Update the running hosts
  ansible.builtin.import_playbook: roll.yml
