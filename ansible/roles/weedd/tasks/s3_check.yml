---
- name: Check that S3 is on
  ansible.builtin.assert:
    that:
      - weedd_s3 | bool
      - weedd_s3_port != '0'
    fail_msg: >-
      To turn S3 on, set weedd_s3 to true, and s3.http to a port or not at all. To turn it off, set weedd_s3 to false,
      and remove the other variables weedd_s3_*, and the section s3 of weedd_settings.
    quiet: true

- name: Check that each key has a secret
  ansible.builtin.assert:
    that: lookup('ansible.builtin.file', item, errors='ignore') is truthy
    fail_msg: >-
      {{ item }} is missing or empty. To create a secret, run
      (umask 077; head -c 20 /dev/urandom | base32 >{{ item | quote }})
    quiet: true
  loop: "{{ weedd_s3_secret_files }}"
  run_once: true

- name: Check the keys for encryption
  ansible.builtin.assert:
    that: weedd_encryption_keys | reject('match', '([0-9a-fA-F]{64}|[A-Za-z0-9+/]{43}=)$') | list | length == 0
    fail_msg: >-
      Each line of s3-encryption.key, or of weedd_s3_encryption_key, must be a key as "openssl rand -hex 32" prints it.
    quiet: true
