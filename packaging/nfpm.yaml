# The .deb and the .rpm; `make packages` builds them. packaging/README.md describes
# what their scripts and units do.
name: weedd
arch: ${ARCH}
version: ${VERSION}
version_schema: none
section: net
priority: optional
maintainer: weedd maintainers <maintainers@weedd.invalid>
license: Apache-2.0
umask: 0o022
description: |-
  distributed blob store without a single point of failure
  Stores files on many hosts and serves them over HTTP, with SeaweedFS's API and
  disk format. One daemon is a master, a volume server or both, as configured in
  /etc/weedd/weedd.toml.
depends: [systemd]

rpm:
  summary: Distributed blob store without a single point of failure
  group: System Environment/Daemons
  compression: zstd # every host with systemd 247 reads it, and xz takes eight times as long

scripts:
  postinstall: packaging/scripts/postinstall
  preremove: packaging/scripts/preremove
  postremove: packaging/scripts/postremove

contents:
  - {src: "dist/build/weedd-${ARCH}", dst: /usr/bin/weedd, expand: true, file_info: {mode: 0755}}

  - {src: packaging/systemd/weedd.service, dst: /usr/lib/systemd/system/weedd.service, file_info: {mode: 0644}}
  - {src: packaging/systemd/weedd@.service, dst: /usr/lib/systemd/system/weedd@.service, file_info: {mode: 0644}}
  - {src: packaging/systemd/10-common.conf, dst: /usr/lib/systemd/system/weedd.service.d/10-common.conf, file_info: {mode: 0644}}
  - {src: packaging/systemd/10-common.conf, dst: /usr/lib/systemd/system/weedd@.service.d/10-common.conf, file_info: {mode: 0644}}
  - {src: packaging/systemd/weedd-backup.service, dst: /usr/lib/systemd/system/weedd-backup.service, file_info: {mode: 0644}}
  - {src: packaging/systemd/weedd-backup.timer, dst: /usr/lib/systemd/system/weedd-backup.timer, file_info: {mode: 0644}}
  - {src: packaging/systemd/weedd-backup, dst: /usr/libexec/weedd-backup, file_info: {mode: 0755}}
  - {src: packaging/keepalived/weedd-floating.service, dst: /usr/lib/systemd/system/weedd-floating.service, file_info: {mode: 0644}}
  - {src: packaging/keepalived/weedd-floating, dst: /usr/libexec/weedd-floating, file_info: {mode: 0755}}
  - {src: packaging/systemd/weedd.sysusers, dst: /usr/lib/sysusers.d/weedd.conf, file_info: {mode: 0644}}

  # For the operator's weedd.toml, cluster.key and backup.env. The package puts no file there.
  - {dst: /etc/weedd, type: dir, file_info: {mode: 0755}}

  - {src: "dist/build/man/*.1.gz", dst: /usr/share/man/man1, file_info: {mode: 0644}}
  - {src: "dist/build/man/*.5.gz", dst: /usr/share/man/man5, file_info: {mode: 0644}}
  - {src: dist/build/completion/weedd.bash, dst: /usr/share/bash-completion/completions/weedd, file_info: {mode: 0644}}
  - {src: dist/build/completion/weedd.fish, dst: /usr/share/fish/vendor_completions.d/weedd.fish, file_info: {mode: 0644}}
  - {src: dist/build/completion/weedd.zsh, dst: /usr/share/zsh/vendor-completions/_weedd, packager: deb, file_info: {mode: 0644}}
  - {src: dist/build/completion/weedd.zsh, dst: /usr/share/zsh/site-functions/_weedd, packager: rpm, file_info: {mode: 0644}}

  - {src: packaging/prometheus/weedd.rules.yml, dst: /usr/share/weedd/prometheus/weedd.rules.yml, file_info: {mode: 0644}}
  - {src: packaging/grafana/weedd.json, dst: /usr/share/weedd/grafana/weedd.json, file_info: {mode: 0644}}

  - {src: packaging/copyright, dst: /usr/share/doc/weedd/copyright, file_info: {mode: 0644}}
  - {src: packaging/lintian-overrides, dst: /usr/share/lintian/overrides/weedd, packager: deb, file_info: {mode: 0644}}
  - {src: dist/build/licences.gz, dst: /usr/share/doc/weedd/licences.gz, file_info: {mode: 0644}}
  - {src: dist/build/changelog.gz, dst: /usr/share/doc/weedd/changelog.gz, file_info: {mode: 0644}}

  # All pages, and the files that they link to, in the same places as in the source tree.
  - {src: README.md, dst: /usr/share/doc/weedd/README.md, file_info: {mode: 0644}}
  - {src: ".github/*.md", dst: /usr/share/doc/weedd/.github/, file_info: {mode: 0644}}
  - {src: "ansible/*.md", dst: /usr/share/doc/weedd/ansible/, file_info: {mode: 0644}}
  - {src: "cluster/masterhttp/testdata/page.png", dst: /usr/share/doc/weedd/cluster/masterhttp/testdata/, file_info: {mode: 0644}}
  - {src: "daemon/s3/console/testdata/browser.png", dst: /usr/share/doc/weedd/daemon/s3/console/testdata/, file_info: {mode: 0644}}
  - {src: "configs/*.md", dst: /usr/share/doc/weedd/configs/, file_info: {mode: 0644}}
  - {src: "configs/*.toml", dst: /usr/share/doc/weedd/configs/, file_info: {mode: 0644}}
  - {src: daemon/docs/README.md, dst: /usr/share/doc/weedd/daemon/docs/README.md, file_info: {mode: 0644}}
  - {src: "daemon/docs/guide/*", dst: /usr/share/doc/weedd/daemon/docs/guide/, file_info: {mode: 0644}}
  - {src: "daemon/docs/internals/*", dst: /usr/share/doc/weedd/daemon/docs/internals/, file_info: {mode: 0644}}
  - {src: "daemon/docs/pictures/*", dst: /usr/share/doc/weedd/daemon/docs/pictures/, file_info: {mode: 0644}}
  - {src: "daemon/docs/reference/*", dst: /usr/share/doc/weedd/daemon/docs/reference/, file_info: {mode: 0644}}
  - {src: "daemon/docs/seaweedfs/*", dst: /usr/share/doc/weedd/daemon/docs/seaweedfs/, file_info: {mode: 0644}}
  - {src: "packaging/*.md", dst: /usr/share/doc/weedd/packaging/, file_info: {mode: 0644}}
  - {src: packaging/helm/README.md, dst: /usr/share/doc/weedd/packaging/helm/README.md, file_info: {mode: 0644}}

  # Minimal systems leave out /usr/share/doc.
  - {src: configs/default.toml, dst: /usr/share/weedd/examples/weedd.toml, file_info: {mode: 0644}}
  - {src: packaging/one-node.toml, dst: /usr/share/weedd/examples/one-node.toml, file_info: {mode: 0644}}
  - {src: configs/s3-disks.toml, dst: /usr/share/weedd/examples/s3-disks.toml, file_info: {mode: 0644}}
  - {src: packaging/systemd/disks.conf, dst: /usr/share/weedd/examples/disks.conf, file_info: {mode: 0644}}
  - {src: packaging/haproxy/weedd.cfg, dst: /usr/share/weedd/examples/haproxy.cfg, file_info: {mode: 0644}}
  - {src: packaging/nginx/weedd.conf, dst: /usr/share/weedd/examples/nginx.conf, file_info: {mode: 0644}}
  - {src: packaging/caddy/Caddyfile, dst: /usr/share/weedd/examples/Caddyfile, file_info: {mode: 0644}}
  - {src: packaging/logrotate.conf, dst: /usr/share/weedd/examples/logrotate.conf, file_info: {mode: 0644}}
  - {src: packaging/systemd/backup.env, dst: /usr/share/weedd/examples/backup.env, file_info: {mode: 0644}}
  - {src: packaging/keepalived/floating.env, dst: /usr/share/weedd/examples/floating.env, file_info: {mode: 0644}}

  # The paths of earlier releases, which released-docs.txt lists.
  - {src: ../../../weedd/examples/weedd.toml, dst: /usr/share/doc/weedd/examples/weedd.toml, type: symlink}
  - {src: ../../../weedd/examples/one-node.toml, dst: /usr/share/doc/weedd/examples/one-node.toml, type: symlink}
  - {src: ../../../weedd/examples/s3-disks.toml, dst: /usr/share/doc/weedd/examples/s3-disks.toml, type: symlink}
  - {src: ../../../weedd/examples/disks.conf, dst: /usr/share/doc/weedd/examples/disks.conf, type: symlink}
  - {src: ../../../weedd/examples/haproxy.cfg, dst: /usr/share/doc/weedd/examples/haproxy.cfg, type: symlink}
  - {src: ../../../weedd/examples/nginx.conf, dst: /usr/share/doc/weedd/examples/nginx.conf, type: symlink}
  - {src: ../../../weedd/examples/Caddyfile, dst: /usr/share/doc/weedd/examples/Caddyfile, type: symlink}
  - {src: ../../../weedd/examples/logrotate.conf, dst: /usr/share/doc/weedd/examples/logrotate.conf, type: symlink}
  - {src: ../../../weedd/examples/backup.env, dst: /usr/share/doc/weedd/examples/backup.env, type: symlink}
  - {src: ../../../weedd/examples/floating.env, dst: /usr/share/doc/weedd/examples/floating.env, type: symlink}
  - {src: ../../../../daemon/s3/console/testdata/browser.png, dst: /usr/share/doc/weedd/cluster/s3/filebrowser/testdata/browser.png, type: symlink}
  - {src: docs/guide/OPERATE.md, dst: /usr/share/doc/weedd/daemon/RUNNING.md, type: symlink}
  - {src: internals/ADOPTION.md, dst: /usr/share/doc/weedd/daemon/docs/ADOPTION.md, type: symlink}
  - {src: guide/ALERTS.md, dst: /usr/share/doc/weedd/daemon/docs/ALERTS.md, type: symlink}
  - {src: internals/ARCHITECTURE.md, dst: /usr/share/doc/weedd/daemon/docs/ARCHITECTURE.md, type: symlink}
  - {src: internals/BACKUP-FORMAT.md, dst: /usr/share/doc/weedd/daemon/docs/BACKUP-FORMAT.md, type: symlink}
  - {src: guide/BACKUP-PROGRAMS.md, dst: /usr/share/doc/weedd/daemon/docs/BACKUP-PROGRAMS.md, type: symlink}
  - {src: guide/BACKUP.md, dst: /usr/share/doc/weedd/daemon/docs/BACKUP.md, type: symlink}
  - {src: internals/BENCHMARKS.md, dst: /usr/share/doc/weedd/daemon/docs/BENCHMARKS.md, type: symlink}
  - {src: reference/CHANGELOG.md, dst: /usr/share/doc/weedd/daemon/docs/CHANGELOG.md, type: symlink}
  - {src: reference/CLIENTS.md, dst: /usr/share/doc/weedd/daemon/docs/CLIENTS.md, type: symlink}
  - {src: internals/STORAGE.md, dst: /usr/share/doc/weedd/daemon/docs/COMPACTION.md, type: symlink}
  - {src: reference/COMPATIBILITY.md, dst: /usr/share/doc/weedd/daemon/docs/COMPATIBILITY.md, type: symlink}
  - {src: internals/CORNER-CASES.md, dst: /usr/share/doc/weedd/daemon/docs/CORNER-CASES.md, type: symlink}
  - {src: seaweedfs/DIFFERENCES.md, dst: /usr/share/doc/weedd/daemon/docs/DIFFERENCES.md, type: symlink}
  - {src: internals/MASTERS.md, dst: /usr/share/doc/weedd/daemon/docs/DISASTERS.md, type: symlink}
  - {src: internals/STORAGE.md, dst: /usr/share/doc/weedd/daemon/docs/DISKS.md, type: symlink}
  - {src: internals/DRILL.md, dst: /usr/share/doc/weedd/daemon/docs/DRILL.md, type: symlink}
  - {src: guide/EMERGENCIES.md, dst: /usr/share/doc/weedd/daemon/docs/EMERGENCIES.md, type: symlink}
  - {src: reference/FIGURES.md, dst: /usr/share/doc/weedd/daemon/docs/FAILURES.md, type: symlink}
  - {src: seaweedfs/GRPC.md, dst: /usr/share/doc/weedd/daemon/docs/FILERS.md, type: symlink}
  - {src: guide/FILES.md, dst: /usr/share/doc/weedd/daemon/docs/FILES.md, type: symlink}
  - {src: internals/FORMATS.md, dst: /usr/share/doc/weedd/daemon/docs/FORMATS.md, type: symlink}
  - {src: internals/GLOSSARY.md, dst: /usr/share/doc/weedd/daemon/docs/GLOSSARY.md, type: symlink}
  - {src: seaweedfs/GRPC.md, dst: /usr/share/doc/weedd/daemon/docs/GRPC.md, type: symlink}
  - {src: reference/HTTP.md, dst: /usr/share/doc/weedd/daemon/docs/HTTP.md, type: symlink}
  - {src: reference/IMPORT.md, dst: /usr/share/doc/weedd/daemon/docs/IMPORT.md, type: symlink}
  - {src: guide/FILES.md, dst: /usr/share/doc/weedd/daemon/docs/LISTING.md, type: symlink}
  - {src: internals/MAINTAINING.md, dst: /usr/share/doc/weedd/daemon/docs/MAINTAINING.md, type: symlink}
  - {src: internals/MASTERS.md, dst: /usr/share/doc/weedd/daemon/docs/MASTERS.md, type: symlink}
  - {src: reference/METRICS.md, dst: /usr/share/doc/weedd/daemon/docs/METRICS.md, type: symlink}
  - {src: internals/METADATA.md, dst: /usr/share/doc/weedd/daemon/docs/NAMES.md, type: symlink}
  - {src: METADATA.md, dst: /usr/share/doc/weedd/daemon/docs/internals/NAMES.md, type: symlink}
  - {src: internals/NETWORK.md, dst: /usr/share/doc/weedd/daemon/docs/NETWORK.md, type: symlink}
  - {src: internals/PACKAGES.md, dst: /usr/share/doc/weedd/daemon/docs/PACKAGES.md, type: symlink}
  - {src: reference/FIGURES.md, dst: /usr/share/doc/weedd/daemon/docs/PERFORMANCE.md, type: symlink}
  - {src: internals/PLACEMENT.md, dst: /usr/share/doc/weedd/daemon/docs/PLACEMENT.md, type: symlink}
  - {src: reference/PROMISES.md, dst: /usr/share/doc/weedd/daemon/docs/PROMISES.md, type: symlink}
  - {src: internals/REPLICATION.md, dst: /usr/share/doc/weedd/daemon/docs/REPLICATION.md, type: symlink}
  - {src: internals/RULES.md, dst: /usr/share/doc/weedd/daemon/docs/RULES.md, type: symlink}
  - {src: guide/OPERATE.md, dst: /usr/share/doc/weedd/daemon/docs/RUNNING.md, type: symlink}
  - {src: reference/S3-ACCESS.md, dst: /usr/share/doc/weedd/daemon/docs/S3-ACCESS.md, type: symlink}
  - {src: reference/S3.md, dst: /usr/share/doc/weedd/daemon/docs/S3-AUDIT.md, type: symlink}
  - {src: guide/BUCKETS.md, dst: /usr/share/doc/weedd/daemon/docs/S3-BROWSER.md, type: symlink}
  - {src: guide/VERSIONS.md, dst: /usr/share/doc/weedd/daemon/docs/S3-LIFECYCLE.md, type: symlink}
  - {src: guide/MOVING.md, dst: /usr/share/doc/weedd/daemon/docs/S3-MOVING.md, type: symlink}
  - {src: reference/S3-OPERATIONS.md, dst: /usr/share/doc/weedd/daemon/docs/S3-OPERATIONS.md, type: symlink}
  - {src: guide/BUCKETS.md, dst: /usr/share/doc/weedd/daemon/docs/S3-QUOTAS.md, type: symlink}
  - {src: guide/VERSIONS.md, dst: /usr/share/doc/weedd/daemon/docs/S3-VERSIONS.md, type: symlink}
  - {src: reference/S3.md, dst: /usr/share/doc/weedd/daemon/docs/S3.md, type: symlink}
  - {src: reference/FIGURES.md, dst: /usr/share/doc/weedd/daemon/docs/SCALE.md, type: symlink}
  - {src: seaweedfs/SEAWEEDFS.md, dst: /usr/share/doc/weedd/daemon/docs/SEAWEEDFS.md, type: symlink}
  - {src: reference/SECURITY.md, dst: /usr/share/doc/weedd/daemon/docs/SECURITY.md, type: symlink}
  - {src: internals/SHARDS.md, dst: /usr/share/doc/weedd/daemon/docs/SHARDS.md, type: symlink}
  - {src: guide/OPERATE.md, dst: /usr/share/doc/weedd/daemon/docs/SIZING.md, type: symlink}
  - {src: internals/STORAGE.md, dst: /usr/share/doc/weedd/daemon/docs/STORAGE.md, type: symlink}
  - {src: internals/SUITES.md, dst: /usr/share/doc/weedd/daemon/docs/SUITES.md, type: symlink}
  - {src: reference/TOOLS.md, dst: /usr/share/doc/weedd/daemon/docs/TOOLS.md, type: symlink}
  - {src: reference/METRICS.md, dst: /usr/share/doc/weedd/daemon/docs/TRACING.md, type: symlink}
  - {src: guide/TWO-HOSTS.md, dst: /usr/share/doc/weedd/daemon/docs/TWO-HOSTS.md, type: symlink}
  - {src: reference/openapi.json, dst: /usr/share/doc/weedd/daemon/docs/openapi.json, type: symlink}

  # With these, a page that is opened by such a path finds the pages that it links to.
  - {src: docs/guide, dst: /usr/share/doc/weedd/daemon/guide, type: symlink}
  - {src: docs/internals, dst: /usr/share/doc/weedd/daemon/internals, type: symlink}
  - {src: docs/pictures, dst: /usr/share/doc/weedd/daemon/pictures, type: symlink}
  - {src: docs/reference, dst: /usr/share/doc/weedd/daemon/reference, type: symlink}
  - {src: docs/seaweedfs, dst: /usr/share/doc/weedd/daemon/seaweedfs, type: symlink}
  - {src: guide/ACCESS.md, dst: /usr/share/doc/weedd/daemon/docs/ACCESS.md, type: symlink}
  - {src: guide/ADDRESS.md, dst: /usr/share/doc/weedd/daemon/docs/ADDRESS.md, type: symlink}
  - {src: guide/BUCKETS.md, dst: /usr/share/doc/weedd/daemon/docs/BUCKETS.md, type: symlink}
  - {src: guide/ENCRYPTION.md, dst: /usr/share/doc/weedd/daemon/docs/ENCRYPTION.md, type: symlink}
  - {src: guide/EVENTS.md, dst: /usr/share/doc/weedd/daemon/docs/EVENTS.md, type: symlink}
  - {src: guide/INSTALL-BY-HAND.md, dst: /usr/share/doc/weedd/daemon/docs/INSTALL-BY-HAND.md, type: symlink}
  - {src: guide/INSTALL.md, dst: /usr/share/doc/weedd/daemon/docs/INSTALL.md, type: symlink}
  - {src: guide/OPERATE.md, dst: /usr/share/doc/weedd/daemon/docs/OPERATE.md, type: symlink}
  - {src: guide/OPERATE.md, dst: /usr/share/doc/weedd/daemon/docs/OPERATING.md, type: symlink}
  - {src: ../guide/OPERATE.md, dst: /usr/share/doc/weedd/daemon/docs/reference/OPERATING.md, type: symlink}
  - {src: guide/SECOND-SITE.md, dst: /usr/share/doc/weedd/daemon/docs/SECOND-SITE.md, type: symlink}
  - {src: guide/SESSIONS.md, dst: /usr/share/doc/weedd/daemon/docs/SESSIONS.md, type: symlink}
  - {src: reference/TARGETS.md, dst: /usr/share/doc/weedd/daemon/docs/TARGETS.md, type: symlink}
  - {src: guide/VERSIONS.md, dst: /usr/share/doc/weedd/daemon/docs/VERSIONS.md, type: symlink}
  - {src: guide/WEBSITES.md, dst: /usr/share/doc/weedd/daemon/docs/WEBSITES.md, type: symlink}
  - {src: internals/METADATA.md, dst: /usr/share/doc/weedd/daemon/docs/METADATA.md, type: symlink}
  - {src: reference/BACKUP-DETAILS.md, dst: /usr/share/doc/weedd/daemon/docs/BACKUP-DETAILS.md, type: symlink}
  - {src: reference/FIGURES.md, dst: /usr/share/doc/weedd/daemon/docs/FIGURES.md, type: symlink}
  - {src: reference/LIMITS.md, dst: /usr/share/doc/weedd/daemon/docs/LIMITS.md, type: symlink}
  - {src: docs/README.md, dst: /usr/share/doc/weedd/daemon/README.md, type: symlink}
  # DISKS.md is taken above, so the pages of the guide link to theirs as ../guide/DISKS.md.
  - {src: reference/HOST-DISKS.md, dst: /usr/share/doc/weedd/daemon/docs/HOST-DISKS.md, type: symlink}
