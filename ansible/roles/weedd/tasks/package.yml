---
- name: Install the package from a temporary directory
  block:
    - name: Create a temporary directory
      ansible.builtin.tempfile:
        state: directory
        prefix: weedd-
      register: weedd_try
      changed_when: false
      check_mode: false

    - name: Upload the package
      ansible.builtin.copy:
        src: "{{ weedd_package }}"
        dest: "{{ weedd_try.path }}/weedd.deb"
        mode: "0600"
      changed_when: false
      check_mode: false

    # Does not restart weedd.
    - name: Install the package with apt
      ansible.builtin.apt:
        deb: "{{ weedd_try.path }}/weedd.deb"
        allow_downgrade: true
      register: weedd_installed
  always:
    - name: Remove the temporary directory
      ansible.builtin.file:
        path: "{{ weedd_try.path }}"
        state: absent
      changed_when: false
      check_mode: false
