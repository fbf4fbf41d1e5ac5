---
# Writes the files first, then restarts weedd once if the process is older than any of them. So the
# next run completes an interrupted one, and drift is found whoever caused it.

- name: Install the keys
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /etc/weedd/{{ 'cluster.key' if item == weedd_key_file else item | basename }}
    owner: root
    group: root
    mode: "0600"
  loop: "{{ [weedd_key_file] + weedd_token_keys }}"
  diff: false
  register: weedd_key
  when: not (ansible_check_mode and weedd_key_made | default(false))

# Lines are only added, because a key that the inventory lacks may be needed, and have no other copy. weedd reads
# this file itself, so a new key needs no restart.
- name: Add the keys for encryption
  ansible.builtin.lineinfile:
    path: /etc/weedd/s3-encryption.key
    line: "{{ item }}"
    create: true
    owner: root
    group: weedd
    mode: "0640"
  loop: "{{ weedd_encryption_keys }}"
  no_log: true
  diff: false
  when: weedd_s3 | bool and 'master' in weedd_roles and not (ansible_check_mode and weedd_install)

# weedd reads these files for each message, so a changed URL needs no restart.
- name: Write the URLs for alerts
  ansible.builtin.copy:
    content: "{{ item.value }}\n"
    dest: "{{ item.key }}"
    owner: root
    group: weedd
    mode: "0640"
  loop: "{{ weedd_url_files | dict2items }}"
  no_log: true
  diff: false
  when: not (ansible_check_mode and weedd_install)

- name: Install the certificates of weedd_tls
  ansible.builtin.include_tasks: tls.yml
  when: weedd_tls | bool

- name: Write the configuration
  ansible.builtin.template:
    src: weedd.toml.j2
    dest: /etc/weedd/weedd.toml
    owner: root
    group: root
    mode: "0644"
  register: weedd_toml

- name: Create the directory for drop-ins
  ansible.builtin.file:
    path: /etc/systemd/system/weedd.service.d
    state: directory
    owner: root
    group: root
    mode: "0755"

- name: Write the drop-in for disks and keys
  ansible.builtin.template:
    src: disks.conf.j2
    dest: /etc/systemd/system/weedd.service.d/disks.conf
    owner: root
    group: root
    mode: "0644"
  register: weedd_dropin

- name: Take over from SeaweedFS
  ansible.builtin.include_tasks: migrate.yml
  when: weedd_turn == 'off' and (weedd_weed.processes | default([]) + weedd_weed.before | default([])) | length > 0

- name: Find out which data directories exist
  ansible.builtin.stat:
    path: "{{ item.path }}"
  loop: "{{ weedd_disks }}"
  loop_control:
    label: "{{ item.path }}"
  register: weedd_directories

- name: Create the data and index directories, owned by weedd
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    owner: weedd
    group: weedd
    mode: "0750"
  loop: "{{ weedd_folders }}"
  when: not (ansible_check_mode and weedd_install)

# A disk without the directory is new, and gets the marker that lets weedd use it. An existing
# directory does not get the marker, because the wrong disk may be mounted.
- name: Mark the new data directories
  ansible.builtin.copy:
    content: ""
    dest: "{{ item.item.path }}/.weedd-disk"
    force: false
    owner: weedd
    group: weedd
    mode: "0640"
  loop: "{{ weedd_directories.results | rejectattr('stat.exists') }}"
  loop_control:
    label: "{{ item.item.path }}"
  when: not ansible_check_mode

# The files on a disk from another host may have another id. A disk that is dead is left to weedd's status.
- name: Give weedd the mounted disks that are blank, or have its files
  ansible.builtin.shell:
    cmd: |
      for disk in {{ weedd_host_disks | map('quote') | join(' ') }}; do
        findmnt --mountpoint "$disk" >/dev/null && cd "$disk" || continue
        if [ -d weedd-node ]; then
          [ "$(stat --format %U weedd-node)" = weedd ] || { chown -R weedd:weedd weedd-node && echo "$disk"; }
        elif ls -A | grep -qvx 'lost+found'; then
          continue
        fi
        [ "$(stat --format %U .)" = weedd ] || { chown weedd:weedd . && echo "$disk"; }
      done
      true
  register: weedd_given
  changed_when: weedd_given.stdout != ''
  when: weedd_host_disks | length > 0

- name: Stop weedd if it still uses the old address
  ansible.builtin.systemd:
    name: weedd.service
    state: stopped
  when: weedd_moved

# The files are the program, the units, the configuration and the keys. A directory is locked out if it did not exist
# when weedd started: systemd lets the process write only to those that did.
- name: Read when weedd started and when its files changed # noqa: command-instead-of-module
  ansible.builtin.shell:
    cmd: |
      GLOBIGNORE=/etc/weedd/s3-encryption.key:/etc/weedd/backup-age.key
      systemctl show --timestamp=unix --property ActiveState,ExecMainStartTimestamp weedd.service
      stat --format 'changed=%Z' /usr/bin/weedd /usr/lib/systemd/system/weedd.service{,.d/10-common.conf} \
        /etc/systemd/system/weedd.service.d/*.conf /etc/weedd/weedd.toml /etc/weedd/*.key 2>/dev/null || true
      root=/proc/$(systemctl show --value --property MainPID weedd.service)/root
      for dir in {{ weedd_folders | map('quote') | join(' ') }}; do
        if [ -d "$root/etc" ] && [ ! -w "$root$(realpath -m "$dir")" ] && { [ -w "$dir" ] || [ ! -e "$dir" ]; }; then
          echo "locked out of $dir"
        fi
      done
    executable: /bin/bash
  register: weedd_process
  changed_when: false
  check_mode: false

- name: Decide whether weedd needs a restart
  ansible.builtin.set_fact:
    weedd_runs: "{{ 'ActiveState=active' in weedd_process.stdout }}"
    weedd_locked_out: "{{ 'locked out of ' in weedd_process.stdout }}"
    weedd_outdated: "{{ weedd_install or weedd_key.changed or weedd_toml.changed or weedd_dropin.changed
      or weedd_process.stdout | regex_findall('changed=(\\d+)') | map('int') | max
      > weedd_process.stdout | regex_search('StartTimestamp=@(\\d+)', '\\1') | default(['0'], true) | first | int }}"

- name: Restart the node safely
  ansible.builtin.include_tasks: restart.yml
  when: weedd_runs and (weedd_outdated or weedd_locked_out)

- name: Enable and start weedd
  ansible.builtin.systemd:
    name: weedd.service
    enabled: true
    state: started
    daemon_reload: "{{ weedd_dropin.changed }}"

- name: Delete the URLs for alerts that are no longer listed
  ansible.builtin.command:
    argv: "{{ ['find', '/etc/weedd', '-maxdepth', '1', '-name', 'ansible-*.url']
      + ['!'] | product(['-path'], weedd_url_files) | flatten + ['-print', '-delete'] }}"
  register: weedd_old_urls
  changed_when: weedd_old_urls.stdout != ''

- name: Set up the floating address
  ansible.builtin.include_tasks: floating_on.yml
  when: weedd_floats | bool and 'floating runs' not in weedd_host.stdout_lines

- name: Wait until weedd responds
  ansible.builtin.uri:
    url: "{{ weedd_scheme }}://{{ weedd_address }}:{{ item }}/healthz"
    ca_path: "{{ weedd_tls_ca or omit }}"
  loop: "{{ weedd_public_ports }}"
  register: weedd_answer
  until: weedd_answer is succeeded
  retries: "{{ weedd_tries }}"
  delay: 1
  when: not ansible_check_mode
