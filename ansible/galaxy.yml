---
namespace: weedd
name: cluster
version: 1.11.0
readme: README.md
authors:
  - weedd maintainers
description: Rolls out and runs a weedd cluster
tags:
  - storage
  - infrastructure
license:
  - Apache-2.0
repository: https://weedd.invalid/weedd
build_ignore:
  - lab
  - inventory/*.key
  - inventory/tls
  - tests
