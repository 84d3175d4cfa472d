name: ipvs-ha
arch: ${ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
maintainer: ${MAINTAINER}
homepage: ${HOMEPAGE}
description: ${DESCRIPTION}
license: Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause AND MIT AND MPL-2.0 # with those in THIRD_PARTY_LICENSES
depends: [systemd]
rpm:
  buildhost: localhost # the same on every machine
  signature: {key_file: "${RPM_KEY}"}
scripts: {postinstall: packaging/rpm/post, preremove: packaging/rpm/preun, postremove: packaging/rpm/postun}
contents: # packaging/rpm/build appends them
