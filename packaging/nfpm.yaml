# The deb and rpm packages. packaging/build.sh sets the variables and creates the files in OUT.
name: vtop
version: ${VERSION}
version_schema: none
arch: ${ARCH}
maintainer: ${MAINTAINER}
section: net
priority: optional
umask: 0o022
description: |
  replicated commit log for Kafka clients
  vtop stores every acknowledged record on the disks of a majority of its
  replicas. This package contains the server vtopd, its systemd unit, and the
  administration tool vtopctl.
contents:
  - {src: "${PROGRAMS}/vtopd", expand: true, dst: /usr/bin/vtopd, file_info: {mode: 0755}}
  - {src: "${PROGRAMS}/vtopctl", expand: true, dst: /usr/bin/vtopctl, file_info: {mode: 0755}}
  - {src: packaging/vtopd.toml, dst: /etc/vtop/vtopd.toml, type: config|noreplace, file_info: {mode: 0644}}
  - {src: "${OUT}/files/vtopd.service", expand: true, dst: /usr/lib/systemd/system/vtopd.service}
  - {src: "${OUT}/vtopctl.bash", expand: true, dst: /usr/share/bash-completion/completions/vtopctl}
  - {src: "${OUT}/files/README.md", expand: true, dst: /usr/share/doc/vtop/README.md}
  - {src: "${OUT}/files/docs", expand: true, dst: /usr/share/doc/vtop/docs, type: tree}
  - {src: "${OUT}/changelog.gz", expand: true, dst: /usr/share/doc/vtop/changelog.gz, packager: deb}
  - {src: "${OUT}/files/lintian-overrides", expand: true, dst: /usr/share/lintian/overrides/vtop, packager: deb}
scripts:
  postinstall: packaging/postinstall.sh
  preremove: packaging/preremove.sh
  postremove: packaging/postremove.sh
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [/usr/sbin/useradd]
