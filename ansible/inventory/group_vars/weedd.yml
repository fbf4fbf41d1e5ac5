---
# Settings that all hosts share. roles/weedd/meta/argument_specs.yml lists every setting.
# Settings of one host, such as weedd_rack, go next to its address in hosts.yml.

weedd_address: "{{ ansible_host }}"
weedd_roles:
  - master
  - volume

# S3 is off. "weedd_s3_only: true" serves it and nothing else; "weedd_s3: true" serves it beside file ids.
# README.md shows how to declare its keys and buckets.

# Say where the store tells you of its problems, or nobody learns of a dead disk. ansible-vault may encrypt the URLs.
# After site.yml, run "weedd alerts test" on a master.
# weedd_alerts_to: ["https://ntfy.sh/YOUR-SECRET-TOPIC"]
# weedd_alerts_heartbeat: https://hc-ping.com/YOUR-UUID
# weedd_alerts_name: office

# Every key of "weedd config default" can be set here, under its section.
weedd_settings:
  master:
    # Three masters found the cluster together.
    expect: 3
    # Two copies of each file, on two hosts.
    default_replication: "001"
