---
- name: Read the record of SeaweedFS's processes
  seaweedfs:
  register: weedd_weed
  check_mode: false

- name: Check that this host was migrated
  ansible.builtin.assert:
    that: weedd_weed.before | length > 0
    fail_msg: There is no /etc/weedd/seaweedfs.json, so migrate.yml did not start weedd on this host.
    quiet: true

- name: Look for the metadata of S3
  ansible.builtin.stat:
    path: /var/lib/weedd/names
  register: weedd_names_dir

- name: Check that no objects of S3 would be left behind
  ansible.builtin.assert:
    that: not weedd_names_dir.stat.exists or weedd_s3_abandon | bool
    fail_msg: >-
      The cluster has used S3, and SeaweedFS cannot read its buckets or keys. Copy the objects elsewhere with an S3
      client, then run this again with -e weedd_s3_abandon=true. Nothing was changed.
    quiet: true

- name: Make sure that no volume is in shards
  ansible.builtin.include_tasks: copies.yml
  when: weedd_whole | bool

# SeaweedFS would treat a copy that is catching up as complete, and an outdated copy as current.
- name: Pause balancing
  ansible.builtin.command:
    argv: [weedd, balance, --pause, 15m, --master, "{{ weedd_here }}"]
  environment: "{{ weedd_here_env }}"
  changed_when: false
  when: weedd_whole | bool and 'master' in weedd_roles

- name: Check that the cluster is whole
  ansible.builtin.include_tasks: whole.yml

- name: Look for volumes outside SeaweedFS's directories
  ansible.builtin.find:
    paths: "{{ (weedd_disks | map(attribute='path') + ['/var/lib/weedd/volumes']) | map('regex_replace', '/+$', '')
      | reject('in', weedd_weed.before | map(attribute='dirs') | flatten) }}"
    patterns: "*.dat"
  register: weedd_left

- name: Check that all volumes are in SeaweedFS's directories
  ansible.builtin.assert:
    that: weedd_left.matched == 0
    fail_msg: >-
      SeaweedFS did not use the directories of {{ weedd_left.files | map(attribute='path') | join(' ') }}.
      Run weedd drain on these directories first.
    quiet: true
