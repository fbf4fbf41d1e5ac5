---
# Runs after all hosts were updated: S3 begins when the last master has the section [s3].

- name: Say why keys and buckets are left as they are
  ansible.builtin.debug:
    msg: >-
      Keys and buckets are declared only in a run that includes all masters, and waits until nothing is missing.
      A dry run also needs S3 to be on already.
  when: not weedd_s3_due | bool
  run_once: true

# It comes before the keys, so that their secrets are sealed. The exit code is 2 while S3 is not served yet.
- name: Seal new objects with the last key
  ansible.builtin.command:
    argv: [weedd, s3, encryption, use, --json, --master, "{{ weedd_here }}"]
  environment: "{{ weedd_here_env }}"
  register: weedd_sealing
  until: weedd_sealing.rc != 2
  retries: "{{ weedd_tries }}"
  delay: 1
  changed_when: (weedd_sealing.stdout | default('{}', true) | from_json).changed | default(false)
  when:
    - weedd_s3_due | bool and weedd_encryption_keys | length > 0 and not ansible_check_mode
    - inventory_hostname == weedd_master_hosts | first

- name: Wait until the master serves S3
  ansible.builtin.uri:
    url: "{{ weedd_scheme }}://{{ weedd_address }}:{{ weedd_s3_port }}/_health"
    ca_path: "{{ weedd_tls_ca or omit }}"
  register: weedd_answer
  until: weedd_answer is succeeded
  retries: "{{ weedd_tries }}"
  delay: 1
  when: weedd_s3_due | bool and 'master' in weedd_roles and not ansible_check_mode

- name: Wait until the floating address serves S3
  ansible.builtin.uri:
    url: "{{ weedd_scheme }}://{{ weedd_floating_address }}:{{ weedd_s3_port }}/_health"
    ca_path: "{{ weedd_tls_ca or omit }}"
    validate_certs: "{{ weedd_tls | bool }}" # a certificate of your own may have only a name for it
  register: weedd_answer
  until: weedd_answer is succeeded
  retries: "{{ weedd_tries }}"
  delay: 1
  when: weedd_s3_due | bool and weedd_floats | bool and not ansible_check_mode

- name: Declare the keys and buckets
  weedd_s3:
    master: "{{ weedd_here }}"
    access_keys: "{{ weedd_s3_keys | to_json | from_json }}" # YAML reads a policy's Version as a date
    secrets: "{{ query('ansible.builtin.file', *weedd_s3_secret_files) }}"
    buckets: "{{ weedd_s3_buckets }}"
    policies: "{{ weedd_s3_policies | to_json | from_json }}"
    groups: "{{ weedd_s3_groups }}"
  environment: "{{ weedd_here_env }}"
  when:
    - weedd_s3_due | bool and weedd_s3_declared | length > 0
    - inventory_hostname == weedd_master_hosts | first
