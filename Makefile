# Targets install any missing tools; Go itself must already be installed.
VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
GUEST   := $(CURDIR)/e2e/guest/run

# A pipeline fails when any of its parts does.
SHELL       := /bin/bash
.SHELLFLAGS := -o pipefail -c

# To select tests within a target: make kernel RUN=TestConformance
RUN     ?=
SELECT  := $(if $(RUN),-run '$(RUN)' -v)

STATICCHECK := go tool -modfile=tools/staticcheck/go.mod staticcheck
GOFUMPT     := go tool -modfile=tools/gofumpt/go.mod gofumpt
BENCHSTAT   := go tool -modfile=tools/benchstat/go.mod benchstat

# The same settings as in the build, so that the compiled packages are shared.
export CGO_ENABLED := 0
export GOFLAGS     := $(shell go env GOFLAGS) -trimpath

# $(call report,FORMAT) COMMAND... prints the results of a command like go test -json, and keeps them for
# the summary of make test. No test is run again: a second try would hide a rare second owner or lost write.
report = go tool -modfile=tools/gotestsum/go.mod gotestsum --format $(if $(RUN),standard-verbose,$(1)) --format-hide-empty-pkg \
	--hide-summary skipped $(if $(RESULTS),--jsonfile $(RESULTS)) --ignore-non-json-output-lines --raw-command --

# The tests on a real kernel fail, rather than skip, when there is none.
on-kernel = IPVS_HA_REAL_KERNEL=required go test -count=1 -p 1 $(SELECT)

on-lab    = IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha $(on-kernel)
# Comparisons with keepalived need its binary, in the guest too.
with-keepalived = e2e/guest/install keepalived:keepalived && IPVS_HA_KEEPALIVED=$$(PATH=$$PATH:/usr/sbin command -v keepalived) && export IPVS_HA_KEEPALIVED
lab-files = --file $(CURDIR)/bin/ipvs-ha --file $(CURDIR)/e2e/demo --file $(CURDIR)/docs/health.md
# The anycast tests take the routing daemons' configurations from the manual.
routing-files = --file $(CURDIR)/docs/anycast.md --file $(CURDIR)/.guest/bird2 $(if $(filter frr,$(ROUTING)),--file $(CURDIR)/.guest/frr)

# Describes the machine, to accompany the figures.
host = $$(sed -n 's/^model name.*: //p' /proc/cpuinfo | sort | uniq -c | sed 's/^ *//; s/ / x /')$(if $(PACE), (PACE=$(PACE)))

# A guest with a constant speed of 2^PACE ns per instruction: make bench-failover PACE=1
export IPVS_HA_PACE = $(PACE)
# The guest's version of Linux, if not the distribution's default: make e2e KERNEL=6.12
export IPVS_HA_KERNEL = $(KERNEL)
# The directors' routing daemon, if not BIRD: make anycast-test ROUTING=frr RUN='TestAnycast$$'
export IPVS_HA_ROUTING = $(ROUTING)

.NOTPARALLEL:
.PHONY: bench-idle-vips browser precompile precompile-race apidiff compat upgrade-test linearizability linearizability-long demo-anycast anycast-test doctor-test bench-anycast
.PHONY: help build package package-test install-test ansible-test demo test lint unit readers native oracle-test kernel e2e bench bench-failover bench-native bench-pair bench-overload bench-packets bench-vips bench-order bench-join bench-sync bench-agent bench-health steady campaign campaign-native simulation guest fmt licenses clean

help: ## this list
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "%-15s %s\n", $$1, $$2 }' Makefile

build: ## bin/ipvs-ha, static
	go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$(VERSION)" -o bin/ipvs-ha ./cmd/ipvs-ha

package: build ## deb, rpm and the container image for witnesses, for amd64 and arm64, in bin/packages
	packaging/build '$(VERSION)' amd64 arm64

demo: build guest ## three directors on a real kernel, from bootstrap to failover
	$(GUEST) --file bin/ipvs-ha --file e2e/demo -- e2e/demo

# With a constant speed, because BFD takes a stalled emulator for a lost host.
demo-anycast: PACE = 0
demo-anycast: build guest ## three active directors behind a router with BIRD; one is lost, and no connection breaks
	$(GUEST) --file bin/ipvs-ha $(routing-files) -- e2e/demo-anycast

KERNELS ?= default 6.12
test: ## everything that CI runs, with a summary; the kernel tests run on each of KERNELS
	@tools/test $(KERNELS)

lint: ## the linters for Go, shell and JavaScript, and whether THIRD_PARTY_LICENSES is current
	go vet ./...
	$(STATICCHECK) ./...
	go vet -tags record ./internal/compat
	go test -count=1 -vet=off -run TestClientBuildsForMacOS .
	go -C tools/apidiff vet .
	go -C bench vet ./...
	tools/lint-scripts
	@files=$$($(GOFUMPT) -l .); [ -z "$$files" ] || { echo "not formatted (make fmt):" $$files; exit 1; }
	@tools/licenses | cmp -s - THIRD_PARTY_LICENSES || { echo "THIRD_PARTY_LICENSES does not fit the linked modules: make licenses"; exit 1; }

browser:
	@command -v gcc >/dev/null && command -v chromium-headless-shell google-chrome >/dev/null || e2e/guest/install chromium-headless-shell:chromium-headless-shell

# If this user may create namespaces, each package has a network of its own, and so all ports to itself.
# Its files are in memory, because a write that waits behind those of the compiler costs a leader its role.
isolated = $(shell unshare --net --mount true 2>/dev/null && echo "-exec '$(GUEST) --native --tmpfs --timeout 3600 --'")
# These packages start no goroutines, and the race detector would distort their tests of memory.
READERS := ./configs ./ipvsadm ./keepalived
raced    = $(filter-out $(shell go list $(READERS)),$(shell go list ./...))
unit: browser ## all tests that need no privilege, with the race detector; not the readers and the simulation, which have no goroutines
	CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 IPVS_HA_BROWSER=required IPVS_HA_HAPROXY=required $(call report,pkgname) \
		go test -json -count=1 -race -vet=off -p 1 -parallel 3 $(isolated) $(or $(SELECT),-skip '^TestSimulation') $(raced)

readers: ## the readers of configurations, tables, and the files of ipvsadm and keepalived
	$(call report,pkgname) go test -json -count=1 -vet=off -p 1 $(isolated) $(SELECT) $(READERS)

package-test: build guest ## the files in the packages, the container image, and the dashboard with a real Prometheus
	packaging/test
	IPVS_HA_PROMETHEUS=$(CURDIR)/.guest/prometheus $(call report,pkgname) go test -json -count=1 -vet=off $(isolated) -timeout 2m -run TestPrometheus ./agent

# Contains Debian roots, which stay until make clean, two versions of the package, and the result of go install.
install := $(CURDIR)/bin/install-test
ansible := $(CURDIR)/bin/ansible-test
$(ansible)/debian.tar: INCLUDE = ,openssh-server,python3-apt
$(install)/debian.tar $(ansible)/debian.tar:
	e2e/guest/install mmdebstrap:mmdebstrap
	mkdir -p $(@D)
	mmdebstrap --variant=minbase --include=systemd-sysv$(INCLUDE) bookworm $(@D)/new.tar && mv $(@D)/new.tar $@
# $(call build-deb,VERSION,DIRECTORY)
build-deb = OUT=$(2)/new packaging/build v$(1) amd64 && mv $(2)/new/ipvs-ha_$(1)_amd64.deb $(2)/ && rm -r $(2)/new
installed = IPVS_HA_PACKAGES=$(install) $(on-lab) -v -timeout 20m \
	-exec '$(GUEST) --guest --mem 4096 --timeout 1200 $(lab-files) --file $(CURDIR)/README.md --file $(install) --' ./e2e
# The README's hosts have the default timings, which need a guest with a constant speed.
install-test: build guest $(install)/debian.tar ## Debian hosts with systemd: the README's commands; installation, upgrade and removal of the deb under traffic
	$(call build-deb,1,$(install))
	$(call build-deb,2,$(install))
	GOBIN=$(install) go install ./cmd/ipvs-ha
	$(if $(filter TestPackage,$(RUN)),,IPVS_HA_PACE=1 $(installed) -run '$(or $(RUN),TestReadme)')
	$(if $(filter TestReadme%,$(RUN)),,$(installed) -run 'TestPackage$$')

ansible-test: build $(ansible)/debian.tar ## the Ansible example, twice, on Debian containers with systemd and ssh
	e2e/guest/install ansible-playbook:ansible-core ssh:openssh-client
	$(call build-deb,1,$(ansible))
	IPVS_HA_ANSIBLE=$(ansible) $(on-lab) -v -run '$(or $(RUN),TestAnsible|TestServiceFromHome)' -timeout 20m -exec '$(GUEST) --native --timeout 1200 --' ./e2e

# The e2e tests that need no ip_vs. make native runs them, and make e2e runs all others.
WITHOUT_IPVS := MistakenVIPs|OneOwner|ProbeSeesTwoOwners|MovesOf|HarmOf|VIPFollowsTheLeader|FenceIsRebuilt|FenceIsIdle|FenceLapses|AloneServesThroughAStall|Secret|Turns|RoutesFollowTheVIP
WITHOUT_IPVS := $(WITHOUT_IPVS)|LinkOfVIPsDown|DrainedDirectorsAreNotActive|TrackedGateway|TrackedProcess|TrackedLinkLocal|TrackedPrimary|TrackedPrimaryBindsAll|TrackedBesideASharedFault|UnnoticedMoves|NoNeedlessMoveWhenBusy
WITHOUT_IPVS := $(WITHOUT_IPVS)|PairStatus.*|Failback|OracleRoutes|OraclePreemption|PairFaults|PairBootsAloneWithTheLastChange|PairWithIPv6Only|PairWithASecret|PairWithTwoInterfaces|PairPlannedMoves
WITHOUT_IPVS := $(WITHOUT_IPVS)|PairRecover.*|PairGrowsAndShrinks|PairKeyOnOneNode|Cloud.*|SixteenDirectors|AnycastWithoutServices|AnycastBesideOneOwner
WITHOUT_IPVS := $(WITHOUT_IPVS)|OracleTrack.*|OracleNotify|Reload|Doctor.*|HostNames|Stretch.*|FullLink
WITHOUT_IPVS := ^Test($(WITHOUT_IPVS)|ReturningStandbyMovesNothing|StatusSaysWhoServes|StatusOfABlockedPort|WitnessNeedsNoRoot|EventsTellWhyTheRoleMoved|Leaving.*)$$

native: build guest ## the VIPs and clusters without services, in namespaces of this host
	e2e/guest/install pgrep:procps
	$(with-keepalived) && IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha $(call report,testname) e2e/guest/test --native --tmpfs --timeout 900 -- ./vip ./cluster/internal/beacon ./e2e \
		-test.parallel=6 '-test.run=$(or $(RUN),^TestKernel|$(WITHOUT_IPVS))'

oracle-test: ## every kind of track script, with keepalived and with its import side by side; make test runs the main cases
	e2e/guest/install killall:psmisc curl:curl ping:iputils-ping nc:netcat-openbsd
	IPVS_HA_ORACLE=all $(MAKE) native RUN='$(or $(RUN),^TestOracleTrack)'

# A guest with a constant speed misses no deadline when this machine is busy, and skips the time in which it
# only waits. For two processors and the real clock: make e2e PACE=
kernel e2e anycast-test doctor-test upgrade-test: PACE = 1
KERNEL_PACKAGES := ./kernel ./reconcile ./health ./ipvsadm ./conns ./syncd ./vip ./agent/internal/staleconns ./agent/internal/anycast ./agent/internal/anycast/resetguard
# Slow tests of the VIPs that need no ip_vs. make test runs them on this host and on the first of KERNELS. To leave them out: make kernel QUICK=yes
SLOW_VIP_TESTS := ^TestKernel(BuildDuringLoad|InterfaceChurn|Addresses|Announcements|LastSecond|FlushedRuleset|RealServer|Translated|SilentAfterTheLease)$$
kernel: guest ## the conformance suite, the converge loop and the VIPs on a real kernel, in the guest
	$(call report,pkgname) e2e/guest/test --guest --timeout 600 -- $(KERNEL_PACKAGES) \
		-test.timeout=10m '-test.run=$(or $(RUN),^Test(Real|Kernel))' $(if $(QUICK),'-test.skip=$(SLOW_VIP_TESTS)')

# Fills the build cache, so that make test does not compile at a high priority while other tests run.
precompile:
	go list -export -test $(KERNEL_PACKAGES) ./e2e >/dev/null

# The same for make unit, which compiles and tests one package after the other.
precompile-race:
	CGO_ENABLED=1 go list -export -race -test $(raced) >/dev/null

e2e: build guest ## whole clusters with IPVS, in the guest
	$(with-keepalived) && IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha $(call report,testname) \
		e2e/guest/test --guest --timeout 2730 $(lab-files) $(routing-files) --file $$IPVS_HA_KEEPALIVED -- ./e2e \
		-test.timeout=45m '$(if $(RUN),-test.run=$(RUN),-test.skip=$(WITHOUT_IPVS))'

anycast-test: build guest ## all tests of anycast in the guest, also those that make test leaves out
	IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha IPVS_HA_ANYCAST=all $(call report,testname) \
		e2e/guest/test --guest --timeout 900 $(lab-files) $(routing-files) -- ./e2e '-test.run=$(or $(RUN),^TestAnycast)'

doctor-test: build guest ## doctor with IPVS and tunnels, in the guest; make test runs its other cases
	IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha IPVS_HA_DOCTOR=all $(call report,testname) \
		e2e/guest/test --guest --timeout 600 $(lab-files) $(routing-files) -- ./e2e '-test.run=$(or $(RUN),^TestDoctorWith)'

linearizable = IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha IPVS_HA_SEED=$(SEED) IPVS_HA_ROUNDS=$(ROUNDS) $(call report,testname) \
	e2e/guest/test --native --timeout $(1) -- ./internal/linearizability -test.run=TestUnderFaults
linearizability: build guest ## reads and writes on three agents under faults, judged by porcupine
	$(call linearizable,600)

linearizability-long: ROUNDS = 20
linearizability-long: build guest ## the same in ROUNDS longer rounds, of over a minute each
	$(call linearizable,18000)

apidiff: ## whether the exported Go API still has all that the releases had
	go -C tools/apidiff test .
	go -C tools/apidiff run . $(CURDIR) $(CURDIR)/internal/compat/testdata/*/go.txt

compat: apidiff ## all comparisons with the releases; they are also part of test
	go test $(isolated) -run TestCompat ./internal/compat ./cmd/ipvs-ha ./reconcile ./vip

FROM ?= be7b6915
old  := $(CURDIR)/bin/_release
# $(call build-release,COMMIT) builds $(old)/ipvs-ha.
define build-release
rm -rf $(old) && mkdir -p $(old)/source
git archive $(1) | tar -x -C $(old)/source
$(MAKE) -C $(old)/source build VERSION=$(1)
mv $(old)/source/bin/ipvs-ha $(old)/ && rm -rf $(old)/source
endef
upgrade-test: build guest ## a rolling upgrade from the release FROM, under traffic and under overload; needs the git history
	$(call build-release,$(FROM))
	IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha IPVS_HA_OLD_BIN=$(old)/ipvs-ha $(call report,standard-verbose) \
		e2e/guest/test --native --tmpfs --timeout 600 -- ./e2e '-test.run=TestUpgradeUnderOverload$$'
	IPVS_HA_BIN=$(CURDIR)/bin/ipvs-ha IPVS_HA_OLD_BIN=$(old)/ipvs-ha $(call report,standard-verbose) \
		e2e/guest/test --guest --timeout 900 $(lab-files) --file $(old)/ipvs-ha -- ./e2e '-test.run=TestUpgrade$$'

# Only machine-independent figures are compared. To compare times too, on the machine that produced the stored figures:
# go tool -modfile=tools/benchstat/go.mod benchstat -table pkg -ignore .config,/gomaxprocs bench/stored.txt bench/new.txt
# Run in rounds, so that a burst of other load affects only one run of each benchmark.
COUNT ?= 6
bench: guest ## package kernel against a bare netlink loop, other libraries and ipvsadm, and all that against stored figures
	@printf 'date: %s\ncommit: %s\nhost: %s\n' "$$(LC_ALL=C date -u '+%-d %B %Y')" '$(VERSION)' "$(host)" >bench/new.txt
	go test -run '^$$' -bench . -benchtime 0.2s -count $(COUNT) ./kernel ./reconcile | tee -a bench/new.txt
	for i in $$(seq $(COUNT)); do \
		go -C bench test -count 1 -run '^$$' -bench . -benchtime 1x -timeout 10m -exec '$(GUEST) --timeout 600 --' . || exit; \
	done | tee -a bench/new.txt
	@$(BENCHSTAT) -table pkg -ignore .config,/gomaxprocs -filter '.unit:(x-raw OR B/op OR allocs/op)' stored=bench/stored.txt new=bench/new.txt

# The machine should be otherwise idle. Runs of each event: make bench-failover RUNS=3
# One event, with _ for a space: make bench-failover EVENT=lan/rolling_restart
RUNS  ?= 10
EVENT ?=
bench-failover: build ## ipvs-ha compared with keepalived, in half an hour at most; prints a table
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-failover RUNS=$(RUNS)$(if $(EVENT), EVENT=$(EVENT))' IPVS_HA_BENCH_HOST="$(host)" \
	$(on-lab) -run '^$$' -bench 'BenchmarkFailover$(if $(EVENT),/$(EVENT))' -benchtime $(RUNS)x -timeout 5h \
		-exec "$(GUEST) --timeout 1800 $(lab-files) --file $$IPVS_HA_KEEPALIVED --" ./e2e

# A release that bench-native, bench-overload and bench-packets measure in the same run: OLD=be7b6915
OLD ?=
with-old = $(if $(OLD),IPVS_HA_OLD=$(OLD) IPVS_HA_OLD_BIN=$(old)/ipvs-ha)
# $(call given,NAME...) is NAME=VALUE for each of these variables that has a value, each after a space.
given = $(if $(strip $(foreach v,$(1),$($(v)))), $(strip $(foreach v,$(1),$(if $($(v)),$(v)=$($(v))))))

# PROFILE: rack, fast or lan, each also with _secret, or keepalived_1, keepalived_0.1 or keepalived_0.01.
# EVENT: idle, host_loss, SIGTERM, transfer or drain. An example:
# make bench-native PROFILE=lan EVENT=host_loss RUNS=50
# This checkout with another fence than the default: FENCE=nft
# CPU profiles of idle directors: IPVS_HA_PERF=DIRECTORY make bench-native PROFILE=lan EVENT=idle
PROFILE ?=
bench-native: build ## failovers and idle directors in namespaces of this host, compared with keepalived; needs no ip_vs; prints a table
	$(if $(OLD),$(call build-release,$(OLD)))
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-native$(call given,RUNS PROFILE EVENT FENCE OLD)' IPVS_HA_BENCH_HOST="$(host)" \
	IPVS_HA_FENCE=$(FENCE) $(with-old) $(on-lab) -run '^$$' -bench 'BenchmarkNative/^($(or $(PROFILE),.*))$$/^($(or $(EVENT),.*))$$' -benchtime $(RUNS)x -timeout 2h \
		-exec "$(GUEST) --native --timeout 7200 --" ./e2e

bench-pair: build ## a pair beside a keepalived pair, RUNS times each fault, in namespaces of this host; needs no ip_vs; prints a table
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-pair RUNS=$(RUNS)' IPVS_HA_BENCH_HOST="$(host)" \
	IPVS_HA_RUNS=$(RUNS) $(on-lab) -run '^$$' -bench 'BenchmarkPair$$' -benchtime 1x -timeout 2h \
		-exec "$(GUEST) --native --timeout 7200 --" ./e2e

# EVENT is a pattern for the rows, with _ for a space: make bench-overload EVENT=full_link
# The loads that affect a whole machine or need ip_vs run in the guest. Only one of the two parts: PART=native or PART=guest
overload = IPVS_HA_BENCH_COMMAND='make bench-overload$(call given,EVENT PART OLD)' IPVS_HA_BENCH_HOST="$(host)" $(with-old) \
	$(on-lab) -vet=off -v -parallel 5 -timeout 3h -run '^TestBenchOverload$$/$(EVENT)'
bench-overload: build guest ## time without service under overload, for three nodes and a pair beside keepalived; prints two tables
	$(if $(filter-out native guest,$(PART)),$(error PART=$(PART): bench-overload has the parts native and guest))
	$(if $(OLD),$(call build-release,$(OLD)))
	$(with-keepalived) && failed=0 && \
	$(if $(filter guest,$(PART)),,{ $(overload) -exec "$(GUEST) --native --tmpfs --timeout 3600 --" ./e2e || failed=1; } &&) \
	$(if $(filter native,$(PART)),,{ IPVS_HA_PACE=0 $(overload) -exec "$(GUEST) --boot ip_vs.conn_tab_bits=18 --timeout 720 \
		--file $(CURDIR)/bin/ipvs-ha $(if $(OLD),--file $(old)/ipvs-ha) --file $$IPVS_HA_KEEPALIVED --" ./e2e || failed=1; } &&) \
	exit $$failed

# FENCE: default or nft. VIPS: 1 or 1000. PART: droute, masq, tunnel, packet, connection, or one column. For tuning:
# make bench-packets FENCE=default VIPS=1 PART=droute_packet
bench-packets: override PACE = 0
bench-packets: build guest ## instructions for each forwarded packet and each new connection, compared with IPVS alone; prints a table
	$(if $(filter-out default nft,$(FENCE)),$(error FENCE=$(FENCE): bench-packets measures default and nft))
	$(if $(OLD),$(call build-release,$(OLD)))
	IPVS_HA_BENCH_COMMAND='make bench-packets$(call given,FENCE VIPS PART OLD KERNEL)' $(with-old) $(on-lab) -vet=off -run '^$$' -benchtime 1x -timeout 30m \
		-bench 'BenchmarkPackets/^($(if $(FENCE),alone|release|$(FENCE),.*))$$/^($(or $(VIPS),.*))$$/$(PART)' \
		-exec '$(GUEST) --boot ip_vs.conn_tab_bits=18 --timeout 180 --file $(CURDIR)/bin/ipvs-ha $(if $(OLD),--file $(old)/ipvs-ha) --' ./e2e

bench-idle-vips: build ## idle directors with one VIP and with 1,000; prints a table
	$(on-lab) -run '^$$' -bench BenchmarkIdleVIPs -benchtime 1x -exec "$(GUEST) --native --tmpfs --timeout 600 --" ./e2e

bench-vips: RUNS = 5
bench-vips: build ## moving 300 addresses, with ipvs-ha and with keepalived; prints a table
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-vips RUNS=$(RUNS)' IPVS_HA_BENCH_HOST="$(host)" \
	$(on-lab) -run '^$$' -bench BenchmarkManyVIPs -benchtime $(RUNS)x -timeout 20m \
		-exec "$(GUEST) --timeout 1200 $(lab-files) --file $$IPVS_HA_KEEPALIVED --" ./e2e

bench-order: guest ## what a planned move loses, by the order of the sync daemons
	$(on-lab) -run '^$$' -bench BenchmarkOrderOfDaemons -benchtime 4x -timeout 15m -exec '$(GUEST) --timeout 900 $(lab-files) --' ./e2e

# A million of them: make bench-join CONNECTIONS=1000000
# The kernel's table has 2^BITS hash buckets. The Debian 12 default: make bench-join BITS=12
bench-join: CONNECTIONS = 100000
bench-join: BITS = 20
bench-join: build guest ## how long a standby needs to learn CONNECTIONS, and what that costs the active director; prints a table
	IPVS_HA_BENCH_COMMAND='make bench-join CONNECTIONS=$(CONNECTIONS) BITS=$(BITS)' IPVS_HA_BENCH_HOST="$(host)" IPVS_HA_CONNECTIONS=$(CONNECTIONS) \
	$(on-lab) -run '^$$' -bench BenchmarkJoin -benchtime 1x -timeout 20m \
		-exec '$(GUEST) --boot ip_vs.conn_tab_bits=$(BITS) --mem 4096 --timeout 1200 $(lab-files) --' ./e2e

# PART: loss, delay, cpu or burst. One case: make bench-sync PART=loss/keepalived
bench-sync: override PACE = 0
bench-sync: RUNS = 3
bench-sync: build guest ## which young connections survive, compared with keepalived; the delay and cost of sync; prints a table
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-sync$(call given,RUNS PART)' IPVS_HA_BENCH_HOST="$(host)" IPVS_HA_RUNS=$(RUNS) \
	$(on-lab) -vet=off -v -run '^$$' -bench 'BenchmarkSync/$(PART)' -benchtime 1x -timeout 1h \
		-exec "$(GUEST) --boot ip_vs.conn_tab_bits=18 --timeout 360 $(lab-files) --file $$IPVS_HA_KEEPALIVED --" ./e2e

# One number of directors: make bench-anycast PART=4
bench-anycast: override PACE = 0
bench-anycast: build guest ## 2, 4 and 8 active directors: their shares, the cost of sync, and what a host loss breaks; prints a table
	IPVS_HA_BENCH_COMMAND='make bench-anycast$(call given,PART ROUTING)' IPVS_HA_BENCH_HOST="$(host)" \
	$(on-lab) -vet=off -v -run '^$$' -bench 'BenchmarkAnycast/$(PART)' -benchtime 1x -timeout 1h \
		-exec '$(GUEST) --boot ip_vs.conn_tab_bits=16 --timeout 720 $(lab-files) $(routing-files) --' ./e2e

steady: MINUTES = 5
steady: ## 200 changes a second for MINUTES, through all three agents on this machine
	IPVS_HA_STEADY=$(MINUTES)m go test -count=1 -vet=off $(isolated) -v -run TestSteadyWrites ./agent | grep -v level=

# One of its parts, changes, large or writes: make bench-agent PART=writes
PART ?=
MINUTES ?= 1
bench-agent: build guest ## whole agents: changes, a large table, memory, steady writes for MINUTES; prints a table
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-agent$(if $(PART), PART=$(PART)) MINUTES=$(MINUTES)' IPVS_HA_BENCH_HOST="$(host)" \
	IPVS_HA_MINUTES=$(MINUTES) $(on-lab) -v -run '^$$' -bench 'BenchmarkAgent$(if $(PART),/$(PART))' -benchtime 1x -timeout 20m \
		-exec "$(GUEST) --mem 3072 --timeout 1200 $(lab-files) --file $$IPVS_HA_KEEPALIVED --" ./e2e

# Parts: exit, blocked, cut_off, return, schedulers, failover. The rest runs on this host, which should be
# otherwise idle: 10,000 checks a second for MINUTES, in four parts. Rows of the table come last.
bench-health: build guest ## health checks compared with keepalived, and 10,000 a second on this host; prints a table
	$(with-keepalived) && { \
	IPVS_HA_BENCH_COMMAND='make bench-health$(if $(PART), PART=$(PART)) MINUTES=$(MINUTES)' IPVS_HA_BENCH_HOST="$(host)" \
	$(on-lab) -run '^$$' -bench 'BenchmarkHealth$(if $(PART),/$(PART))' -benchtime 1x -timeout 20m \
		-exec "$(GUEST) --timeout 1200 $(lab-files) --file $$IPVS_HA_KEEPALIVED --" ./e2e && \
	$(if $(PART),true,go test -p 1 $(isolated) -run '^$$' -bench 'BenchmarkPace|BenchmarkChecks' -benchtime $(MINUTES)m -timeout 1h ./health ./agent | grep -v level=); \
	} | awk '/^[|]/ { rows = rows $$0 "\n"; next } { print; fflush() } END { printf "\n%s", rows }'

# Tests that take longer in a campaign, or run only there.
CAMPAIGN := ^(TestAcknowledgedWritesSurviveKills|TestHealthChecks|TestConnectionSync|TestOrderOfARole|TestTraceOfAMove|TestOneOwner|TestOneOwnerInMachineFaults|TestProbeSeesTwoOwners|TestNoNeedlessMoveWhenBusy|TestNoNeedlessMoveWithLoss|TestAllStartAtOnce|TestFarBehind|TestHeldConnections|TestReturningStandbyMovesNothing|TestDemo|TestTakeoverByNewHosts|TestTakeoverOnTheSameHosts|TestTakeoverByAPair|TestManyVIPs|TestRollingRestart|TestDirectorsAreRealServers|TestStandbyMissesAServer|TestFourStartAtOnce|TestWipedNodeComesBack|TestWipedMajorityFoundsNoSecondCluster|TestRemovedNodeComesBackOnlyAsANewOne|TestAddressChangesWithoutCeremony|TestWarm.*|TestColdJoin|TestUnnoticed.*)$$
campaign: RUNS = 50
campaign: build ## every fault RUNS times, in about an hour; prints a table
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make campaign RUNS=$(RUNS)' IPVS_HA_BENCH_HOST="$(host)" \
	IPVS_HA_RUNS=$(RUNS) $(on-lab) -v -parallel 4 -timeout 2h $(if $(RUN),,-run '$(CAMPAIGN)') \
		-exec "$(GUEST) --guest --timeout 7200 $(lab-files) --file $$IPVS_HA_KEEPALIVED --" ./e2e

# One profile, 50 times: make campaign-native PROFILE=fast RUNS=50
# One test: make campaign-native RUN=TestUnnoticedMoves RUNS=100
NATIVE := TestOneOwnerInEachProfile|TestPairInEachProfile|TestNoNeedlessMoveWithVIPs|TestUnnoticedMoves
campaign-native: build ## faults that do not affect the whole host, RUNS times in each profile, in namespaces of this host; prints a table
	IPVS_HA_BENCH_COMMAND='make campaign-native RUNS=$(RUNS)$(if $(PROFILE), PROFILE=$(PROFILE))' IPVS_HA_BENCH_HOST="$(host)" \
	IPVS_HA_RUNS=$(RUNS) $(on-lab) -v -parallel 4 -timeout 5h -run '^($(or $(RUN),$(NATIVE)))$$/^($(or $(PROFILE),.*))$$' \
		-exec "$(GUEST) --native --timeout 18000 --" ./e2e

simulation: SCHEDULES = 10000000
simulation: ## SCHEDULES fault schedules against the lease protocol and the rules of a pair, in simulated time; 10,000 are in test
	LEASE_SCHEDULES=$(SCHEDULES) PAIR_SCHEDULES=$(SCHEDULES) $(call report,testname) go test -json -count=1 -run '^TestSimulation' -timeout 5h ./cluster/lease ./cluster/internal/pair

guest: ## what the tests need from the distribution
	e2e/guest/install

fmt: ## format the Go files
	$(GOFUMPT) -w .

licenses: ## THIRD_PARTY_LICENSES, from the modules that are linked
	tools/licenses >THIRD_PARTY_LICENSES

clean: ## remove build output, including the guest image
	rm -rf bin .guest
