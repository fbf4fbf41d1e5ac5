---
- name: Read the cluster status
  ansible.builtin.include_tasks: view.yml

# Retried, because a master that was just stopped still counts as alive.
- name: Remove the leaving hosts from the masters
  ansible.builtin.command:
    argv: [weedd, master, remove, "{{ item }}", --master, "{{ weedd_here }}"]
  environment: "{{ weedd_here_env }}"
  loop: "{{ weedd_leavers | map(attribute='weedd_address') | product([':' ~ weedd_master_port]) | map('join')
    | select('in', (weedd_view.stdout | from_json).masters | map(attribute='address')) }}"
  register: weedd_removed
  until: weedd_removed is succeeded
  retries: 30
  delay: 1
  changed_when: true
