---
- name: Run weedd status # noqa: command-instead-of-shell
  ansible.builtin.shell:
    cmd: "{{ weedd_status_json }}"
  environment: "{{ weedd_env }}"
  register: weedd_view
  changed_when: false
  failed_when: weedd_view.rc not in [0, 1]
  check_mode: false
