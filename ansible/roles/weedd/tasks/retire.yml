---
# Runs after the drain. The keys are removed because they give access to the cluster, and so that
# nobody starts the node by mistake. The package, configuration and data directories stay;
# s3_erase.yml deletes the names of S3 later.

- name: Remove the timer for backups
  ansible.builtin.include_tasks: backup_timer_off.yml

- name: Stop and disable weedd
  ansible.builtin.systemd:
    name: weedd.service
    enabled: false
    state: stopped

- name: Remove the floating address
  ansible.builtin.include_tasks: floating_off.yml

- name: Remove the keys
  ansible.builtin.file:
    path: /etc/weedd/{{ item }}
    state: absent
  loop: "{{ ['cluster.key', 'tls'] + weedd_token_keys | map('basename') + weedd_url_files | map('basename') | list
    + (['s3-encryption.key'] if weedd_encryption_keys else []) }}"

- name: Remove the firewall rules
  ansible.builtin.include_tasks: firewall_off.yml
