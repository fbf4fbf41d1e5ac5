---
# Instead of whole.yml for a node that has a new disk. The cluster cannot be whole until that node has restarted.

# Exit code 1 means that the cluster has errors. Not failed_when: with it the task would succeed when the time is up.
- name: Wait until the other nodes are ready
  ansible.builtin.shell:
    cmd: "{{ weedd_status_json }} || [ $? = 1 ]"
  environment: "{{ weedd_env }}"
  register: weedd_around
  changed_when: false
  check_mode: false
  until:
    - weedd_around is succeeded
    - (weedd_around.stdout | from_json).masters | rejectattr('alive') | length == 0
    - weedd_servers | reject('in', (weedd_around.stdout | from_json).nodes | selectattr('alive') | selectattr('ready')
      | map(attribute='url')) | length == 0
    - weedd_names.phase in ['off', 'waiting'] or weedd_names.phase == 'open'
      and weedd_names.members | selectattr('voter') | selectattr('current') | length == weedd_names.members | length
  retries: "{{ weedd_tries }}"
  delay: 1
  vars:
    weedd_names: "{{ (weedd_around.stdout | from_json).s3 | default({'phase': 'off'}) }}"
    weedd_servers: "{{ weedd_members | selectattr('weedd_roles', 'contains', 'volume') | map(attribute='weedd_address')
      | reject('==', weedd_address) | product([':' ~ weedd_volume_port]) | map('join') }}"
