# The packages for Debian, Ubuntu, Fedora and their relatives. packaging/build sets the variables.
name: ipvs-ha
arch: ${ARCH}
platform: linux
version: ${PACKAGE_VERSION}
version_schema: none
section: net
priority: optional
maintainer: The ipvs-ha maintainers <maintainers@ipvs-ha.invalid>
homepage: https://github.com/ipvs-ha/ipvs-ha
description: |
  Highly available IPVS load balancers
  ipvs-ha replicates one IPVS service table to all load balancers, and lets
  exactly one of them have the virtual addresses. It replaces keepalived.
license: Apache-2.0
depends: [systemd]

contents:
  - {src: "${STAGE}/ipvs-ha", dst: /usr/bin/ipvs-ha, expand: true, file_info: {mode: 0755}}
  - {src: configs/ipvs-ha.service, dst: /usr/lib/systemd/system/ipvs-ha.service}
  - {src: configs/ipvs-ha-checker.service, dst: /usr/lib/systemd/system/ipvs-ha-checker.service}
  - {src: configs/sysusers.conf, dst: /usr/lib/sysusers.d/ipvs-ha.conf}
  - {src: configs/modules-load.conf, dst: /usr/lib/modules-load.d/ipvs-ha.conf}
  - {src: packaging/deb/needrestart.conf, dst: /etc/needrestart/conf.d/ipvs-ha.conf, type: config, packager: deb}
  - {dst: /etc/ipvs-ha, type: dir, file_info: {mode: 0755}}

  - {src: "${STAGE}/man/*.8.gz", dst: /usr/share/man/man8/, expand: true}
  - {src: "${STAGE}/completion/bash", dst: /usr/share/bash-completion/completions/ipvs-ha, expand: true}
  - {src: "${STAGE}/completion/fish", dst: /usr/share/fish/vendor_completions.d/ipvs-ha.fish, expand: true}
  - {src: "${STAGE}/completion/zsh", dst: /usr/share/zsh/vendor-completions/_ipvs-ha, expand: true, packager: deb}
  - {src: "${STAGE}/completion/zsh", dst: /usr/share/zsh/site-functions/_ipvs-ha, expand: true, packager: rpm}

  - {src: packaging/monitoring/alerts.yaml, dst: /usr/share/ipvs-ha/alerts.yaml}
  - {src: packaging/monitoring/dashboard.json, dst: /usr/share/ipvs-ha/dashboard.json}
  - {src: "${STAGE}/*.schema.json", dst: /usr/share/ipvs-ha/, expand: true}
  - {src: packaging/attach/aws, dst: /usr/share/ipvs-ha/attach/aws, file_info: {mode: 0755}}
  - {src: packaging/attach/hetzner, dst: /usr/share/ipvs-ha/attach/hetzner, file_info: {mode: 0755}}

  - {src: "${STAGE}/manual", dst: /usr/share/doc/ipvs-ha, type: tree, expand: true}
  - {src: "${STAGE}/changelog.gz", dst: /usr/share/doc/ipvs-ha/changelog.gz, expand: true, packager: deb}
  - {src: "${STAGE}/ansible", dst: /usr/share/doc/ipvs-ha/examples/ansible, type: tree, expand: true}
  - {src: packaging/containers/compose.yaml, dst: /usr/share/doc/ipvs-ha/examples/compose.yaml}
  - {src: packaging/containers/static-pod.yaml, dst: /usr/share/doc/ipvs-ha/examples/static-pod.yaml}
  - {src: configs/reference.yaml, dst: /usr/share/doc/ipvs-ha/examples/config.yaml}
  - {src: configs/table.example.yaml, dst: /usr/share/doc/ipvs-ha/examples/table.yaml}
  - {src: configs/pair.example.yaml, dst: /usr/share/doc/ipvs-ha/examples/pair.yaml}
  - {src: LICENSE, dst: /usr/share/doc/ipvs-ha/copyright, packager: deb}
  - {src: LICENSE, dst: /usr/share/licenses/ipvs-ha/LICENSE, packager: rpm, type: license}
  - {src: THIRD_PARTY_LICENSES, dst: /usr/share/licenses/ipvs-ha/THIRD_PARTY_LICENSES, packager: rpm, type: license}

overrides:
  deb:
    scripts: {postinstall: packaging/deb/postinst, preremove: packaging/deb/prerm, postremove: packaging/deb/postrm}
  rpm:
    scripts: {postinstall: packaging/rpm/post, preremove: packaging/rpm/preun, postremove: packaging/rpm/postun}
