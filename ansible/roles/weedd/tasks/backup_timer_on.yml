---
- name: Prepare the place of the backups
  ansible.builtin.include_tasks: backup_place.yml

- name: Create the directories for the drop-ins of backups
  ansible.builtin.file:
    path: /etc/systemd/system/{{ item }}.d
    state: directory
    owner: root
    group: root
    mode: "0755"
  loop: [weedd-backup.timer, weedd-backup.service]

# This file comes first, because backup_timer_off.yml looks for it.
- name: Write the schedule for backups
  ansible.builtin.template:
    src: backup-timer.conf.j2
    dest: /etc/systemd/system/weedd-backup.timer.d/ansible.conf
    owner: root
    group: root
    mode: "0644"
  register: weedd_timer_dropin

- name: Write the drop-in for the backup service
  ansible.builtin.template:
    src: backup-service.conf.j2
    dest: /etc/systemd/system/weedd-backup.service.d/ansible.conf
    owner: root
    group: root
    mode: "0644"
  register: weedd_service_dropin

- name: Write the settings for backups
  ansible.builtin.template:
    src: backup.env.j2
    dest: /etc/weedd/backup.env
    owner: root
    group: root
    mode: "0644"

- name: Enable and start the timer for backups
  ansible.builtin.systemd:
    name: weedd-backup.timer
    enabled: true
    state: "{{ 'restarted' if weedd_timer_dropin.changed else 'started' }}"
    daemon_reload: "{{ weedd_timer_dropin.changed or weedd_service_dropin.changed }}"
  when: not (ansible_check_mode and weedd_install)
