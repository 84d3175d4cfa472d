# The packages and their tests. The Makefile includes this file.
.PHONY: deb rpm package check-tag package-test install-test rpm-test ansible-test

deb rpm: ARCH = $(shell go env GOHOSTARCH)
deb: build ## the Debian package, in bin/packages, for this machine's architecture or ARCH
	ONLY=deb packaging/build '$(VERSION)' $(ARCH)

rpm: build ## the rpm, in bin/packages; RPM_KEY=FILE signs it
	ONLY=rpm packaging/build '$(VERSION)' $(ARCH)

package: ARCH = amd64 arm64
package: build ## deb, rpm, container images and SHA256SUMS, in bin/packages; ARCH=amd64 or ARCH=arm64 builds only one
	packaging/build '$(VERSION)' $(ARCH)

check-tag:
	@[ "$$TAG" = 'v$(VERSION)' ] || { echo "the tag $$TAG is not v$(VERSION); change it, or Version in internal/model/release/release.go" >&2; exit 1; }

package-test: build guest ## the files in the packages, the container image, and the dashboard with a real Prometheus
	packaging/test
	IPVS_HA_PROMETHEUS=$(CURDIR)/.guest/prometheus $(call report,pkgname) go test -json -count=1 -vet=off $(isolated) -timeout 2m -run TestPrometheus ./internal/agent

# The hosts' release of Debian, if not this machine's: make install-test DEBIAN=trixie
suite := $(or $(DEBIAN),$(shell . /etc/os-release 2>/dev/null && [ "$$ID" = debian ] && echo "$$VERSION_CODENAME"),bookworm)
# Contains Debian roots, which stay until this file changes, two versions of the package, and the result of go install.
install := $(CURDIR)/bin/install-test/$(suite)
ansible := $(CURDIR)/bin/ansible-test/$(suite)
rpms    := $(CURDIR)/bin/rpm-test/$(suite)
# A root of its own, because the README's commands must work without the packages that come with keepalived.
migration := $(install)-keepalived
$(install)/debian.tar: INCLUDE = ,haproxy,dbus,procps
$(migration)/debian.tar: INCLUDE = ,dbus,procps,keepalived,ipvsadm,kmod
$(ansible)/debian.tar: INCLUDE = ,openssh-server,python3-apt,needrestart
$(rpms)/debian.tar: INCLUDE = ,haproxy,dbus,dnf,rpm,firewalld,netbase,openssh-server
$(install)/debian.tar $(migration)/debian.tar $(ansible)/debian.tar $(rpms)/debian.tar: packaging/packages.mk
	e2e/guest/install mmdebstrap:mmdebstrap
	mkdir -p $(@D)
	mmdebstrap --variant=minbase --include=systemd-sysv,libkmod2$(INCLUDE) $(suite) $(@D)/new.tar && mv $(@D)/new.tar $@
# $(call build-deb,VERSION,DIRECTORY)
build-deb = ONLY=deb OUT=$(2)/new packaging/build v$(1) amd64 && mv $(2)/new/ipvs-ha_$(1)_amd64.deb $(2)/ && rm -r $(2)/new
# $(call installed,DIRECTORY,DOCUMENT)
installed = IPVS_HA_PACKAGES=$(1) $(on-lab) -v -timeout 20m \
	-exec '$(GUEST) --guest --mem 4096 --timeout 1200 $(lab-files) --file $(CURDIR)/$(2) --file $(1) --' ./e2e
# With a constant speed, because systemd and the leases take a stalled emulator for a failure.
install-test: PACE = 1
install-test: build guest $(install)/debian.tar $(migration)/debian.tar ## Debian hosts with systemd: the README's commands; leaving keepalived; installation, upgrade and removal of the deb under traffic
	$(call build-deb,1,$(install))
	$(call build-deb,2,$(install))
	GOBIN=$(install) go install ./cmd/ipvs-ha
	ln -f $(install)/*.deb $(migration)/
	$(if $(filter TestReadme% TestMigration%,$(RUN)),,$(call installed,$(install),README.md) -run 'TestPackage$$')
	$(if $(filter TestPackage TestMigration%,$(RUN)),,$(call installed,$(install),README.md) -run '$(or $(RUN),TestReadme)')
	$(if $(filter-out TestMigration%,$(RUN)),,$(call installed,$(migration),docs/migration.md) -run '$(or $(RUN),TestMigration)')

ansible-test: build $(ansible)/debian.tar ## the Ansible role, and the scripts of the deb, on Debian containers with systemd and ssh
	e2e/guest/install ansible-playbook:ansible-core ssh:openssh-client
	packaging/test-role bin/ipvs-ha
	$(call build-deb,1,$(ansible))
	IPVS_HA_ANSIBLE=$(ansible) $(on-lab) -v -run '$(or $(RUN),TestAnsible|TestServiceFromHome|TestPackageWithRealTools)' -timeout 40m -exec '$(GUEST) --native --timeout 2400 --' ./e2e

# The rpm of a release comes from its own scripts, because an upgrade runs those of the old package too.
$(CURDIR)/bin/_release/%/ipvs-ha.rpm: $(CURDIR)/bin/_release/%/ipvs-ha
	rm -rf $(@D)/source && install -D $< $(@D)/source/bin/ipvs-ha
	git archive $* | tar -x -C $(@D)/source
	$(MAKE) -C $(@D)/source package ARCH=amd64
	mv $(@D)/source/bin/packages/*.rpm $@ && rm -rf $(@D)/source

rpm-test: build $(rpms)/debian.tar $(call release,$(FROM)).rpm $(call release,$(TOO_OLD)).rpm ## the rpm with dnf, systemd and firewalld: the README's haproxy pair, signing, an upgrade from FROM, reboots, Ansible
	e2e/guest/install ansible-playbook:ansible-core ssh:openssh-client gpg:gpg gpg-agent:gpg-agent
	packaging/rpm/test-files '$(VERSION)' $(rpms)/files
	cp $(call release,$(FROM)).rpm $(rpms)/files/released.rpm
	cp $(call release,$(TOO_OLD)).rpm $(rpms)/files/too-old.rpm
	IPVS_HA_RPMS=$(rpms) $(on-lab) -v -run '$(or $(RUN),TestRPM)' -timeout 40m -exec '$(GUEST) --native --timeout 2400 --' ./e2e
