---
- name: Read the cluster status
  ansible.builtin.include_tasks: view.yml

- name: Wait until the leaving nodes are drained
  ansible.builtin.command:
    argv: [weedd, drain, --json, "{{ item.id }}", --master, "{{ weedd_here }}"]
  environment: "{{ weedd_here_env }}"
  loop: "{{ weedd_leaving_nodes }}"
  loop_control:
    label: "{{ item.url }}"
  register: weedd_drained
  until: weedd_drained is succeeded and (weedd_drained.stdout | from_json).drain.done
  retries: "{{ weedd_drain_tries }}"
  delay: 5
  changed_when: false
