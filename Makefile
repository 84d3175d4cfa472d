# Targets install any missing tools; Go itself must already be installed.
VERSION := $(shell sed -n 's/^const Version = "\(.*\)"$$/\1/p' internal/model/release/release.go)
GUEST   := $(CURDIR)/e2e/guest/run

# A pipeline fails when any of its parts does.
SHELL       := /bin/bash
.SHELLFLAGS := -o pipefail -c

# To select tests within a target: make kernel RUN=TestRealConformance
RUN     ?=
SELECT  := $(if $(RUN),-run '$(RUN)' -v)
# Unlike RUN, TESTS keeps the output short, and leaves to other stages what they can run.
select-in-test := $(if $(RUN)$(TESTS),'-test.run=$(or $(RUN),$(TESTS))')

STATICCHECK := go tool -modfile=tools/staticcheck/go.mod staticcheck
GOFUMPT     := go tool -modfile=tools/gofumpt/go.mod gofumpt

# The same settings as in the build, so that the compiled packages are shared.
export CGO_ENABLED := 0
export GOFLAGS     := $(shell go env GOFLAGS) -trimpath

# $(call report,FORMAT) COMMAND... prints the results of a command like go test -json, and keeps them for
# the summary of make test. No test is run again: a second try would hide a rare second owner or lost write.
report    = $(call report-as,$(if $(RUN),standard-verbose,$(1)))
report-as = go tool -modfile=tools/gotestsum/go.mod gotestsum --format $(1) --format-hide-empty-pkg \
	--hide-summary skipped $(if $(RESULTS),--jsonfile $(RESULTS)) --ignore-non-json-output-lines --raw-command --

# Tests say what they need with internal/test/testenv. Under make, a test fails if a program is missing.
export IPVS_HA_PROGRAMS := required
# $(call only,NEED...) leaves out the tests that have none of these needs and labels, unless RUN names them.
only = IPVS_HA_ONLY='$(if $(RUN),,$(1))'
# $(call needing,NEED|NEED) lists the packages with such tests, except those that have a target of their own.
needing = $(patsubst %/,%,$(sort $(dir $(shell grep -rlE --include='*_test.go' --exclude-dir={bin,.guest,e2e,linearizability,random} 'testenv\.($(1))\b' .))))

on-kernel = IPVS_HA_REAL_KERNEL=required go test -count=1 -p 1 $(SELECT)

on-lab    = IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha $(on-kernel)
# Comparisons with keepalived need its binary, in the guest too.
with-keepalived = e2e/guest/install keepalived:keepalived && IPVS_HA_KEEPALIVED=$$(realpath $$(PATH=$$PATH:/usr/sbin command -v keepalived)) && export IPVS_HA_KEEPALIVED
# keepalived 2.3 of Debian 13 does not start without the list of its build options.
keepalived-files = --file $$IPVS_HA_KEEPALIVED $$(find /etc/keepalived -name '*.config-opts' -printf '--file %p' 2>/dev/null)
lab-files = --file $(CURDIR)/bin/ipvs-ha --file $(CURDIR)/e2e/demo
# The anycast tests take the routing daemons' configurations from the manual.
routing-files = --file $(CURDIR)/docs/reference/anycast.md --file $(CURDIR)/.guest/bird2 \
	$(if $(DEBIAN),--file $(CURDIR)/.guest/routing-$(DEBIAN),$(if $(filter frr,$(ROUTING)),--file $(CURDIR)/.guest/frr))

server-files = --file $(CURDIR)/.guest/nginx --file $(CURDIR)/.guest/vsftpd --file $(CURDIR)/internal/agent/sensors/firewall/testdata \
	--file $(CURDIR)/.guest/postgresql/usr --file $(CURDIR)/.guest/redis-tools --file /usr/bin/nice --file /usr/bin/setpriv

# Upgrades begin with FROM, the previous release. An agent refuses to run beside TOO_OLD, the one before that.
FROM    ?= 911022f2
TOO_OLD := b591a593
commit  = $(shell git rev-parse --quiet --verify --short=12 '$(1)^{commit}' 2>/dev/null)
release = $(CURDIR)/bin/_release/$(or $(call commit,$(1)),$(1))/ipvs-ha
# Without the git history, the tests of upgrades are skipped, and the summary names them.
built = $(if $(call commit,$($(1))),$(call release,$($(1))))
releases := $(sort $(call built,FROM) $(call built,TOO_OLD))
with-releases = IPVS_HA_OLD_BIN=$(call built,FROM) IPVS_HA_TOO_OLD_BIN=$(call built,TOO_OLD)

# A guest with a constant speed of 2^PACE ns per instruction: make bench-failover PACE=1
export IPVS_HA_PACE = $(PACE)
# Repeats the guests of the suites exactly, and the actions of the random tests: make e2e RUN=TestNAT SEED=7
export IPVS_HA_SEED = $(SEED)
# One part of a stage, without the tests that a suite leaves out there: make e2e SHARE=3/8 SUITE=test-all
SHARE :=
SUITE :=
export IPVS_HA_SHARE = $(SHARE)
export IPVS_HA_SUITE = $(SUITE)
# The guest's version of Linux, if not the distribution's default: make e2e KERNEL=6.12, or KERNEL=newest
export IPVS_HA_KERNEL = $(KERNEL)
# The directors' routing daemon, if not BIRD: make anycast-test ROUTING=frr RUN='TestAnycast$$'
export IPVS_HA_ROUTING = $(ROUTING)
# The release of Debian whose BIRD, FRR and systemd run, if not this machine's: make anycast-test DEBIAN=trixie
export IPVS_HA_DEBIAN = $(DEBIAN)

.NOTPARALLEL:
.PHONY: $(shell sed -n 's/^\([a-z][a-z0-9 -]*\):.*/\1/p' Makefile)

EVERYDAY := build demo quick changed test lint deb
help: ## this list
	@awk -F ':.*## ' -v everyday='$(EVERYDAY)' ' \
		/^[a-z0-9-]+:.*## / { all[++count] = $$1; line[$$1] = sprintf("  %-21s %s\n", $$1, $$2) } \
		END { \
			print "Everyday targets:"; \
			for (i = 1; i <= split(everyday, first, " "); i++) { printf "%s", line[first[i]]; delete line[first[i]] } \
			print "\nLonger tests, single stages, benchmarks and packages:"; \
			for (i = 1; i <= count; i++) printf "%s", line[all[i]] \
		}' $(MAKEFILE_LIST)

build: ## bin/ipvs-ha, static
	go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$(VERSION)" -o bin/ipvs-ha ./cmd/ipvs-ha

releases: $(releases)
$(CURDIR)/bin/_release/%/ipvs-ha:
	rm -rf $(@D) && mkdir -p $(@D)/source
	git archive $* | tar -x -C $(@D)/source
	$(MAKE) -C $(@D)/source build
	mv $(@D)/source/bin/ipvs-ha $@ && rm -rf $(@D)/source

# With a constant speed, because leases and BFD take a stalled emulator for a lost host.
demo demo-anycast: PACE = 0
demo: stays = $(filter-out 0 no false,$(STAY))
demo: build ## a pair with IPVS on a real kernel loses a host during a download; STAY=1 then opens a shell in the pair
	@e2e/guest/install --guest-only
	@$(GUEST) --timeout 0 --file bin/ipvs-ha $(if $(stays),--terminal) -- e2e/demo $(if $(stays),--stay)

demo-anycast: build guest ## three active directors behind a router with BIRD; one is lost, and no connection breaks
	$(GUEST) --file bin/ipvs-ha $(routing-files) -- e2e/demo-anycast

test: ## in a few minutes: the unit tests, vet, the faults of a pair, and host losses on real IPVS, on each of KERNELS
	@tools/test $(if $(LONG),test-all,test) $(KERNELS)

test-all: ## make test, and then the other stages once, as in CI; the tests of upgrades need the git history
	@tools/test $@ $(KERNELS)

test-full: ## the same with all combinations, random-ipvs, Debian's newest kernel and a new SEED, before a release
	@tools/test $@ $(KERNELS)

first-native first-guest: SUITE = test
first-native: build
	IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha $(call report,testname) \
		e2e/guest/test --native --tmpfs --timeout 900 -- ./e2e -test.parallel=6 $(select-in-test)

first-guest: override PACE := $(or $(PACE),1)
first-guest: build
	IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha $(call only,ipvs guest paced) $(call report,testname) \
		e2e/guest/test --guest --timeout 600 $(lab-files) -- ./e2e $(select-in-test)

replay: ## a guest that has failed, from the DIR that it has named
	e2e/guest/boot '$(DIR)' | $(call report,standard-verbose) cat

vet:
	GOOS=linux go vet ./...

lint: vet ## the linters for Go, shell, JavaScript and workflows, and whether THIRD_PARTY_LICENSES is current
	$(STATICCHECK) ./...
	go vet -tags record ./internal/test/compat
	go -C tools/roots vet .
	go -C bench vet ./...
	tools/lint-scripts
	go tool -modfile=tools/actionlint/go.mod actionlint .github/workflows/*
	@files=$$($(GOFUMPT) -l .); [ -z "$$files" ] || { echo "not formatted (make fmt):" $$files; exit 1; }
	@tools/licenses | cmp -s - THIRD_PARTY_LICENSES || { echo "THIRD_PARTY_LICENSES does not fit the linked modules: make licenses"; exit 1; }

unit-programs: browser
	@PATH=$$PATH:/usr/sbin; hash haproxy dbus-daemon jq busybox ip nft iptables-nft 2>/dev/null || e2e/guest/install haproxy:haproxy dbus-daemon:dbus-daemon jq:jq

browser:
	@command -v gcc >/dev/null && command -v chromium-headless-shell google-chrome >/dev/null || e2e/guest/install chromium-headless-shell:chromium-headless-shell

# If this user may create namespaces, each package has a network of its own, and so all ports to itself.
# Its files are in memory, because a write that waits behind those of the compiler costs a leader its role.
isolate  = $(shell PATH=$$PATH:/usr/sbin unshare --net --mount ip link set lo up 2>/dev/null && echo '$(GUEST) --native --tmpfs --timeout 3600 --')
isolated = $(if $(isolate),-exec '$(isolate)')
# These packages start no goroutines. The race detector would slow them down, and distort their tests of memory.
READERS := ./internal/test/repository ./configs ./internal/importer/ipvsadm ./internal/importer/keepalived ./internal/cli/bundle
raced    = $(filter-out $(shell go list $(READERS)),$(shell go list ./...))
unit: unit-programs ## all tests that need no privilege, with the race detector; not the readers and the simulation, which have no goroutines
	CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(call report,pkgname) \
		go test -json -count=1 -race -vet=off -p 2 -parallel 3 $(isolated) $(or $(SELECT),$(if $(TESTS),-run '$(TESTS)'),-skip '^TestSimulation') $(or $(PACKAGES),$(raced))

# The packages share one network, because go test caches no results with -exec.
cached-tests = $(call report,pkgname) $(isolate) go test -json -vet=off $(SELECT) $(1) ./...
quick: modules ## the tests that need neither root nor much time, in about a minute; skips those whose programs are missing
	IPVS_HA_PROGRAMS= $(call cached-tests,-short)

changed: modules unit-programs ## before each commit: all tests without a guest or a lab that your change can affect, even the slow ones
	$(call cached-tests,-timeout 30m)

# That network cannot reach the modules.
modules:
	@go list -deps -test ./... >/dev/null

# In namespaces of its own, a test may also build a lab.
repeat: COUNT = 100
repeat: RESULTS = $(CURDIR)/bin/repeat.json
repeat: $(if $(findstring e2e,$(PACKAGES)),build guest releases) ## the tests RUN of PACKAGES, COUNT times on four threads beside busy loops, to find races
	$(if $(PACKAGES),,$(error name the tests, as in: make repeat PACKAGES=./cluster RUN=TestBootstrapsOneCluster))
	$(if $(findstring e2e,$(PACKAGES)),$(with-keepalived) &&) $(if $(isolate),IPVS_HA_REAL_KERNEL=required) IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha $(with-releases) \
		$(call report-as,pkgname-and-test-fails) go test -json -count=$(COUNT) -cpu 4 -p 1 -vet=off -timeout 55m \
		-exec '$(isolate) $(CURDIR)/tools/under-load' -run '$(RUN)' $(PACKAGES)
	@grep -q '"Action":"pass".*"Test":' $(RESULTS) || { echo "no test has run: check RUN, and repeat a test that needs the guest with make e2e SEED=N" >&2; exit 1; }

readers: ## the readers of configurations, tables, and the files of ipvsadm and keepalived; bug reports; the manual's links
	$(call report,pkgname) go test -json -count=1 -vet=off -p 1 $(isolated) $(SELECT) $(READERS)

native: build guest releases ## the VIPs and clusters without services, in namespaces of this host
	$(with-keepalived) && IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha $(with-releases) $(call report,testname) e2e/guest/test --native --tmpfs --timeout 3000 -- \
		$(call needing,Netns) ./e2e -test.parallel=6 $(select-in-test)

oracle-test: ## every kind of track script, check and server script, instances that move apart, and FILES generated files of instances and of services from SEED on, with keepalived and with its import side by side
	IPVS_HA_FILES=$(FILES) $(MAKE) native $(if $(RUN),,RUN='^TestOracle(Track|Groups|Drawn)')
	IPVS_HA_FILES=$(FILES) $(MAKE) e2e $(if $(RUN),,RUN='^TestOracle(Checks|ServerScripts|Clients)')

# A guest with a constant speed misses no deadline when this machine is busy, and skips the time in which it
# only waits. For two processors and the real clock: make e2e PACE=
kernel e2e: PACE = 1
first-guest kernel e2e: SEED = 1
# Only what this host cannot run: make kernel NEEDS='ipvs guest'. Only what depends on the kernel's version: make kernel QUICK=yes
NEEDS = $(if $(QUICK),each-kernel)
kernel: guest ## the conformance suite, the converge loop and the VIPs on a real kernel, in the guest
	$(call only,$(NEEDS)) $(call report,pkgname) e2e/guest/test --guest --timeout 600 -- \
		$(call needing,$(if $(QUICK),,IPVS|Guest|)EachKernel) -test.timeout=10m $(select-in-test)

# These fill the build cache, so that stages do not compile the same packages at once, or at a high priority.
precompile:
	go list -export -test $(call needing,Netns|IPVS|Guest) ./e2e ./internal/agent >/dev/null
precompile-race:
	CGO_ENABLED=1 go list -export -race -test $(raced) >/dev/null

e2e: build guest releases ## whole clusters with IPVS, in the guest
	$(with-keepalived) && IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha $(with-releases) $(call only,ipvs guest paced calm) $(call report,testname) \
		e2e/guest/test --guest --timeout $(if $(PACE),2730,10830) $(lab-files) $(routing-files) $(server-files) $(keepalived-files) $(addprefix --file ,$(releases)) -- \
		./e2e -test.timeout=3h $(select-in-test)

e2e-share: ## the test RUN among its neighbours, in the guest that it has in CI
	@grep -qsF 'func $(RUN)(t *testing.T)' e2e/*_test.go || { echo "RUN must be the whole name of one test of e2e, as in: make e2e-share RUN=TestNAT" >&2; exit 1; }
	share=$$(go run ./internal/test/testsummary -share $(RUN)) && mkdir -p bin && \
		$(MAKE) e2e RUN= SHARE=$$share SUITE=$(or $(SUITE),test-all) RESULTS=$(CURDIR)/bin/share.json
	@grep -q '"Action":"pass".*"Test":"$(RUN)"' bin/share.json || { echo "$(RUN) has not run: it belongs to another stage, or needs SUITE=test-full" >&2; exit 1; }

measured = $(CURDIR)/bin/$(if $(RUN),costs,results)
costs: ## stores what the tests RUN of the stage e2e cost in CI; without RUN, what all guests of the last make test-all have cost
	$(if $(findstring /,$(RUN)),$(error RUN must name whole tests, without a slash))
	$(if $(RUN),mkdir -p $(measured) && $(MAKE) e2e SUITE=test-all RUN= TESTS='$(subst $$,$$$$,$(RUN))' RESULTS=$(measured)/e2e.json, \
		@grep -qs 'SUITE=test-all' $(measured)/stages || { echo "the last suite was not make test-all: run that, or name tests with RUN" >&2; exit 1; })
	go run ./internal/test/testsummary -costs $(measured) >bin/costs.txt && mv bin/costs.txt e2e/testdata/costs.txt

anycast-test: ## the tests of anycast, in the guest
	$(MAKE) e2e $(if $(RUN),,RUN='^TestAnycast')

nat-test: ## the tests of source NAT and port lists
	$(MAKE) e2e $(if $(RUN),,RUN='^TestNAT')

doctor-test: ## doctor with IPVS and tunnels
	$(MAKE) e2e $(if $(RUN),,RUN='^TestDoctorWith')

firewalls := $(CURDIR)/.guest/firewalls
firewall-roots: $(firewalls)/bookworm.tar $(firewalls)/trixie.tar
$(firewalls)/%.tar:
	e2e/guest/install mmdebstrap:mmdebstrap
	mkdir -p $(@D)
	$$([ "$$(id -u)" = 0 ] || echo sudo) e2e/guest/firewalls $* >$@.new && mv $@.new $@
# $(call behind-firewalls,OPTIONS OF THE GUEST)
behind-firewalls = IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha IPVS_HA_FIREWALLS=$(firewalls) $(call report,testname) \
	e2e/guest/test $(1) --timeout 3600 -- ./e2e '-test.run=$(or $(RUN),TestFirewallRemedies)' -test.parallel=3
firewall-native: build firewall-roots ## the remedies and the manual's recipes with the real firewalld 1 and 2 and ufw, without IPVS
	$(call behind-firewalls,--native --tmpfs)

# With a constant speed, because firewall-cmd gives a reload only 25 s.
firewall-test: PACE = 0
firewall-test: build guest firewall-roots ## the same with IPVS, in the guest
	$(call behind-firewalls,--guest $(lab-files) --file $(firewalls) --file $(CURDIR)/docs/reference/firewall.md)

# The hosts of the lab run the systemd in this directory instead of this machine's.
other-systemd := $(if $(DEBIAN),$(CURDIR)/.guest/systemd-$(DEBIAN))
$(CURDIR)/.guest/systemd-%:
	IPVS_HA_DEBIAN= e2e/guest/install mmdebstrap:mmdebstrap
	rm -rf $@.new && mkdir -p $@.new
	$$([ "$$(id -u)" = 0 ] || echo sudo) mmdebstrap --quiet --variant=extract --include=systemd $* - | tar --extract --directory $@.new --exclude ./dev
	mv $@.new $@
systemd-programs: $(other-systemd)
	IPVS_HA_DEBIAN= e2e/guest/install systemctl:systemd dbus-daemon:dbus haproxy:haproxy
systemd-test random: export IPVS_HA_SYSTEMD = $(other-systemd)
systemd-test: build releases systemd-programs ## tracked units under a real systemd; with DEBIAN=trixie, under that release's
	IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha $(with-releases) $(call report,testname) \
		e2e/guest/test --native --tmpfs --timeout 1800 -- ./e2e '-test.run=$(or $(RUN),^TestUnit|^TestProgramOutsideItsUnit)'

linearizable = IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha IPVS_HA_ROUNDS=$(ROUNDS) $(call report,testname) \
	e2e/guest/test --native --timeout $(1) -- ./internal/test/linearizability -test.run=TestUnderFaults
linearizability: build guest ## reads and writes on three agents under faults, judged by porcupine
	$(call linearizable,600)

linearizability-long: ROUNDS = 20
linearizability-long: build guest ## the same in ROUNDS longer rounds, of over a minute each
	$(call linearizable,18000)

# Another build can be judged too: make random BIN=/usr/bin/ipvs-ha
BIN = $(CURDIR)/bin/ipvs-ha
# $(call at-random,TEST,OPTIONS OF THE GUEST). The last cluster may take a quarter of an hour more than MINUTES.
at-random = IPVS_HA_BIN=$(abspath $(BIN)) $(if $(filter old-member,$(FEATURES)),IPVS_HA_OLD_BIN=$(call built,FROM)) IPVS_HA_LOGS=$(if $(findstring --native,$(2)),$(CURDIR)/bin/random) IPVS_HA_TRACE=$(TRACE) \
	IPVS_HA_MINUTES=$(MINUTES) IPVS_HA_SIZES='$(SIZES)' IPVS_HA_LASTING='$(LASTING)' IPVS_HA_ACTIONS='$(ACTIONS)' IPVS_HA_FEATURES='$(FEATURES)' \
	$(call report,$(if $(MINUTES),standard-verbose,testname)) e2e/guest/test $(2) --timeout $$((($(or $(MINUTES),0) + 15) * 60)) -- ./internal/test/random -test.run=$(1)
random-short: MINUTES =
random-short: build guest ## a few seeded faults and commands on a pair, three and seven nodes; status must tell what clients get
	$(call at-random,TestRandom,--native --tmpfs)

# With SUITE=test-all, only two owners, a lost write and a crash fail it.
random: MINUTES = 10
random: SIZES = 2 3 7
random: build systemd-programs $(if $(filter old-member,$(FEATURES)),releases) ## the same with all actions and random features, for MINUTES; takes SEED, SIZES, LASTING, ACTIONS and FEATURES
	$(call at-random,TestRandomLong,--native --tmpfs)

random-ipvs: MINUTES = 5
random-ipvs: SIZES = 2 3
random-ipvs: PACE = 1
random-ipvs: build guest $(if $(filter old-member,$(FEATURES)),releases) ## the same in the guest, with a service and held connections
	$(call at-random,TestRandomWithIPVS,--guest --file $(abspath $(BIN)) $(if $(filter old-member,$(FEATURES)),--file $(call built,FROM)))

persistence-test: SEEDS = $(or $(SEED),$(shell seq 2 21))
persistence-test: override PACE = 1
persistence-test: build guest ## persistent clients amid drains, failed servers and moves, in one guest for each of SEEDS; takes BIN
	failed=; for seed in $(strip $(SEEDS)); do \
		IPVS_HA_SEED=$$seed IPVS_HA_BIN=$(abspath $(BIN)) $(call report,standard-verbose) \
			e2e/guest/test --guest --file $(abspath $(BIN)) -- ./e2e '-test.run=^TestPersistentClients$$' || failed+=" $$seed"; \
	done; [ -z "$$failed" ] || { echo "failed seeds:$$failed"; exit 1; }

apidiff: ## whether kernel and ipvs still have the Go API of the release FROM; needs the git history
	$(if $(call commit,$(FROM))$(RESULTS),,$(error the git history lacks the release $(FROM): run git fetch --unshallow))
	IPVS_HA_FROM=$(call commit,$(FROM)) $(call report,testname) go test -json -count=1 -vet=off -run '^TestGoAPI' ./internal/test/compat

compat: apidiff ## the stored data of all releases, and what the manual of the previous one shows; also part of test-all
	go test $(isolated) -run TestCompat ./internal/test/compat ./internal/cli ./internal/dataplane/reconcile ./internal/dataplane/vip ./internal/health/track ./internal/agent/director/primacy

upgrade-test: ## the tests with a release: rolling upgrades from FROM, under traffic and under overload; needs the git history
	$(MAKE) $(call release,$(FROM)) $(call release,$(TOO_OLD))
	$(MAKE) native $(if $(RUN),,RUN=Upgrade)
	$(MAKE) e2e $(if $(RUN),,RUN=Upgrade)

steady: MINUTES = 5
steady: ## 200 changes a second for MINUTES, through all three agents on this machine
	IPVS_HA_STEADY=$(MINUTES)m go test -count=1 -vet=off $(isolated) -v -run TestSteadyWrites ./internal/agent | grep -v level=

simulation: SCHEDULES = 10000000
simulation: ## SCHEDULES fault schedules against the leader's lease, the rules of a pair and its loans, and a fifth as many against the groups' leases; 10,000 are in test-all
	LEASE_SCHEDULES=$(SCHEDULES) PAIR_SCHEDULES=$(SCHEDULES) LOAN_SCHEDULES=$(SCHEDULES) GROUP_SCHEDULES=$$(($(SCHEDULES) / 5)) $(call report,testname) \
		go test -json -count=1 -run '^TestSimulation' -timeout 5h ./cluster/lease ./cluster/internal/pair ./cluster/internal/loan ./cluster/internal/grouplease

guest: ## what the tests need from the distribution
	e2e/guest/install

fmt: ## format the Go files
	$(GOFUMPT) -w .

licenses: ## THIRD_PARTY_LICENSES, from the modules that are linked
	tools/licenses >THIRD_PARTY_LICENSES

clean: ## remove build output, including the guest image
	rm -rf bin .guest

include bench/bench.mk packaging/packages.mk packaging/containers.mk
