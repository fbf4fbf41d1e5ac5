---
# Settings that all hosts share. roles/weedd/meta/argument_specs.yml lists every setting.
# Settings of one host, such as weedd_rack, go next to its address in hosts.yml.

weedd_address: "{{ ansible_host }}"
weedd_roles:
  - master
  - volume

# The package to roll out; "make packages" builds it in dist/.
weedd_package: "{{ query('fileglob', playbook_dir ~ '/../dist/weedd_*_amd64.deb') | sort | last | default('') }}"

# Whether the masters serve S3. README.md shows how to declare its keys and buckets.
weedd_s3: false

# Every key of "weedd config default" can be set here, under its section.
weedd_settings:
  master:
    # Three masters found the cluster together.
    expect: 3
    # Two copies of each file, on two hosts.
    default_replication: "001"
