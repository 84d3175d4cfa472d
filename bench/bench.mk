# The benchmarks and campaigns. The Makefile includes this file.
.PHONY: bench bench-failover bench-native bench-pair bench-overload bench-symptoms bench-packets bench-connections bench-templates bench-measuring bench-idle-vips bench-groups bench-vips bench-order bench-join bench-sync bench-nat bench-nat-pauses bench-deploy bench-persistence bench-anycast bench-agent bench-calls bench-health campaign campaign-native

BENCHSTAT := go tool -modfile=tools/benchstat/go.mod benchstat

# Describes the machine, to accompany the figures.
host = $$(sed -n 's/^model name.*: //p' /proc/cpuinfo | sort | uniq -c | sed 's/^ *//; s/ / x /')$(if $(PACE), (PACE=$(PACE)))

# Only machine-independent figures are compared. To compare times too, on the machine that produced the stored figures:
# go tool -modfile=tools/benchstat/go.mod benchstat -table pkg -ignore .config,/gomaxprocs bench/stored.txt bench/new.txt
# Run in rounds, so that a burst of other load affects only one run of each benchmark.
COUNT ?= 6
bench: guest ## package kernel against a bare netlink loop, other libraries and ipvsadm, and all that against stored figures
	@printf 'date: %s\ncommit: %s\nhost: %s\n' "$$(LC_ALL=C date -u '+%-d %B %Y')" "$$(git describe --always --dirty 2>/dev/null || echo $(VERSION))" "$(host)" >bench/new.txt
	go test -run '^$$' -bench . -benchtime 0.2s -count $(COUNT) ./kernel ./internal/dataplane/reconcile | tee -a bench/new.txt
	for i in $$(seq $(COUNT)); do \
		go -C bench test -count 1 -run '^$$' -bench . -benchtime 1x -timeout 10m -exec '$(GUEST) --timeout 600 --' . || exit; \
	done | tee -a bench/new.txt
	@$(BENCHSTAT) -table pkg -ignore .config,/gomaxprocs -filter '.unit:(x-raw OR B/op OR allocs/op)' stored=bench/stored.txt new=bench/new.txt

# The machine should be otherwise idle. Runs of each event: make bench-failover RUNS=3
# One event, with _ for a space: make bench-failover EVENT=lan/rolling_restart
RUNS  ?= 10
EVENT ?=
bench-failover: build ## ipvs-ha compared with keepalived, which can take hours with PACE=1; prints a table
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-failover RUNS=$(RUNS)$(if $(EVENT), EVENT=$(EVENT))' IPVS_HA_BENCH_HOST="$(host)" \
	$(on-lab) -run '^$$' -bench 'BenchmarkFailover$(if $(EVENT),/$(EVENT))' -benchtime $(RUNS)x -timeout 5h \
		-exec "$(GUEST) --timeout 1800 $(lab-files) $(keepalived-files) --" ./e2e

# A release that bench-native, bench-overload, bench-symptoms, bench-packets and bench-persistence measure in the same run: OLD=911022f2
OLD ?=
with-old = $(if $(OLD),IPVS_HA_OLD=$(OLD) IPVS_HA_OLD_BIN=$(call release,$(OLD)))
# $(call given,NAME...) is NAME=VALUE for each of these variables that has a value, each after a space.
given = $(if $(strip $(foreach v,$(1),$($(v)))), $(strip $(foreach v,$(1),$(if $($(v)),$(v)=$($(v))))))

# PROFILE: rack, fast or lan, each also with _secret, or keepalived_1, keepalived_0.1 or keepalived_0.01.
# EVENT: idle, host_loss, SIGTERM, transfer or drain. An example:
# make bench-native PROFILE=lan EVENT=host_loss RUNS=50
# This checkout with another fence than the default: FENCE=nft
# CPU profiles of idle directors: IPVS_HA_PERF=DIRECTORY make bench-native PROFILE=lan EVENT=idle
PROFILE ?=
bench-native: build ## failovers and idle directors in namespaces of this host, compared with keepalived; needs no ip_vs; prints a table
	$(if $(OLD),$(MAKE) $(call release,$(OLD)))
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-native$(call given,RUNS PROFILE EVENT FENCE OLD)' IPVS_HA_BENCH_HOST="$(host)" \
	IPVS_HA_FENCE=$(FENCE) $(with-old) $(on-lab) -run '^$$' -bench 'BenchmarkNative/^($(or $(PROFILE),.*))$$/^($(or $(EVENT),.*))$$' -benchtime $(RUNS)x -timeout 2h \
		-exec "$(GUEST) --native --timeout 7200 --" ./e2e

# PART: host, daemon, track_script, haproxy, haproxy_restarted, on_crash, no_gateway or ask_neighbors.
bench-pair: build ## a pair beside keepalived, both with default and short timers, RUNS times each fault, in namespaces of this host; needs no ip_vs; prints tables
	e2e/guest/install haproxy:haproxy systemctl:systemd dbus-daemon:dbus-daemon
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-pair$(call given,RUNS PART)' IPVS_HA_BENCH_HOST="$(host)" \
	IPVS_HA_RUNS=$(RUNS) $(on-lab) -run '^$$' -bench 'BenchmarkPair$$/$(PART)' -benchtime 1x -timeout 2h \
		-exec "$(GUEST) --native --timeout 7200 --" ./e2e

# EVENT is a pattern for the rows, with _ for a space: make bench-overload EVENT=full_link
# The loads that affect a whole machine or need ip_vs run in the guest. Only one of the two parts: PART=native or PART=guest
overload = IPVS_HA_BENCH_COMMAND='make bench-overload$(call given,EVENT PART OLD)' IPVS_HA_BENCH_HOST="$(host)" $(with-old) \
	$(on-lab) -vet=off -v -parallel 5 -timeout 3h -run '^TestBenchOverload$$/$(EVENT)'
bench-overload: build guest ## time without service under overload, for three nodes and a pair beside keepalived; prints two tables
	$(if $(filter-out native guest,$(PART)),$(error PART=$(PART): bench-overload has the parts native and guest))
	$(if $(OLD),$(MAKE) $(call release,$(OLD)))
	$(with-keepalived) && failed=0 && \
	$(if $(filter guest,$(PART)),,{ $(overload) -exec "$(GUEST) --native --tmpfs --timeout 3600 --" ./e2e || failed=1; } &&) \
	$(if $(filter native,$(PART)),,{ IPVS_HA_PACE=0 $(overload) -exec "$(GUEST) --boot ip_vs.conn_tab_bits=18 --timeout 720 \
		--file $(CURDIR)/bin/ipvs-ha $(if $(OLD),--file $(call release,$(OLD))) $(keepalived-files) --" ./e2e || failed=1; } &&) \
	exit $$failed

# EVENT is a pattern for the rows, with _ for a space: make bench-symptoms EVENT=stalls
bench-symptoms: RUNS = 5
bench-symptoms: build ## the failover of a host that sickens first, for three nodes and a pair beside keepalived; needs no ip_vs; prints a table
	$(if $(OLD),$(MAKE) $(call release,$(OLD)))
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-symptoms$(call given,RUNS EVENT OLD)' IPVS_HA_BENCH_HOST="$(host)" IPVS_HA_RUNS=$(RUNS) $(with-old) \
	$(on-lab) -vet=off -v -parallel 5 -timeout 2h -run '^TestBenchSymptoms$$/$(EVENT)' -exec "$(GUEST) --native --tmpfs --timeout 7200 --" ./e2e

# FENCE: default or nft. VIPS: 1, or 1000, which includes the rows with groups. PART: droute, masq, tunnel, packet, connection, or one column. For tuning:
# make bench-packets FENCE=default VIPS=1 PART=droute_packet
bench-packets: override PACE = 0
bench-packets: build guest ## instructions for each forwarded packet and each new connection, compared with IPVS alone; prints a table
	$(if $(filter-out default nft,$(FENCE)),$(error FENCE=$(FENCE): bench-packets measures default and nft))
	$(if $(OLD),$(MAKE) $(call release,$(OLD)))
	IPVS_HA_BENCH_COMMAND='make bench-packets$(call given,FENCE VIPS PART OLD KERNEL)' $(with-old) $(on-lab) -vet=off -run '^$$' -benchtime 1x -timeout 30m \
		-bench 'BenchmarkPackets/^($(if $(FENCE),alone|release|$(FENCE)(_.*)?,.*))$$/^($(or $(VIPS),.*))$$/$(PART)' \
		-exec '$(GUEST) --boot ip_vs.conn_tab_bits=18 --timeout 600 --file $(CURDIR)/bin/ipvs-ha $(if $(OLD),--file $(call release,$(OLD))) --' ./e2e

# PART: droute, masq, snat, half_open, group or idle. The first three have the parts brief, crowded and steady.
# One of those without keepalived: PART=droute/brief/new. Two loads: PART='(group|idle)'
bench-connections: override PACE = 0
bench-connections: RUNS = 3
bench-connections: export IPVS_HA_CONNTRACKD = $(CURDIR)/.guest/conntrackd/usr/sbin/conntrackd
bench-connections: build guest ## instructions of a pair under steady loads, beside keepalived, and what survives its moves; takes OLD; prints a table
	$(if $(OLD),$(MAKE) $(call release,$(OLD)))
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-connections$(call given,PART RUNS OLD KERNEL)' IPVS_HA_BENCH_HOST="$(host)" IPVS_HA_RUNS=$(RUNS) $(with-old) \
	$(on-lab) -vet=off -v -run '^$$' -bench 'BenchmarkConnections/$(PART)' -benchtime 1x -timeout 4h \
		-exec "$(GUEST) --boot nf_conntrack.hashsize=262144 --mem 4096 --timeout 1440 $(lab-files) --file $(CURDIR)/.guest/conntrackd \
		$(if $(OLD),--file $(call release,$(OLD))) $(keepalived-files) --" ./e2e

# PART: 10000_none, 10000_50s or 100000_50s.
bench-templates: override PACE = 0
bench-templates: build guest ## the agents' instructions with many persistent clients, before and after a move; takes OLD; prints a table
	$(if $(OLD),$(MAKE) $(call release,$(OLD)))
	IPVS_HA_BENCH_COMMAND='make bench-templates$(call given,PART OLD KERNEL)' IPVS_HA_BENCH_HOST="$(host)" $(with-old) \
	$(on-lab) -vet=off -v -run '^$$' -bench 'BenchmarkTemplates/$(PART)' -benchtime 1x -timeout 2h \
		-exec '$(GUEST) --boot ip_vs.conn_tab_bits=18 --timeout 3600 $(lab-files) $(if $(OLD),--file $(call release,$(OLD))) --' ./e2e

bench-measuring: override PACE = 0
bench-measuring: build guest ## what the measurement of clients costs an idle pair and a busy owner; takes OLD; prints a table
	$(if $(OLD),$(MAKE) $(call release,$(OLD)))
	IPVS_HA_BENCH_COMMAND='make bench-measuring$(call given,OLD KERNEL)' IPVS_HA_BENCH_HOST="$(host)" $(with-old) \
	$(on-lab) -vet=off -v -run '^$$' -bench BenchmarkMeasuring -benchtime 1x -timeout 1h \
		-exec '$(GUEST) --boot ip_vs.conn_tab_bits=18 --timeout 1800 $(lab-files) $(if $(OLD),--file $(call release,$(OLD))) --' ./e2e

bench-idle-vips: build ## idle directors with one VIP and with 1,000; prints a table
	$(on-lab) -run '^$$' -bench BenchmarkIdleVIPs -benchtime 1x -exec "$(GUEST) --native --tmpfs --timeout 600 --" ./e2e

bench-groups: build ## idle directors with 32 groups and without any, and RUNS drains of each; prints a table
	IPVS_HA_RUNS=$(RUNS) $(on-lab) -run '^$$' -bench BenchmarkGroups -benchtime 1x -timeout 1h -exec "$(GUEST) --native --tmpfs --timeout 3600 --" ./e2e

bench-vips: RUNS = 5
bench-vips: build ## moving 300 addresses, with ipvs-ha and with keepalived; prints a table
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-vips RUNS=$(RUNS)' IPVS_HA_BENCH_HOST="$(host)" \
	$(on-lab) -run '^$$' -bench BenchmarkManyVIPs -benchtime $(RUNS)x -timeout 20m \
		-exec "$(GUEST) --timeout 1200 $(lab-files) $(keepalived-files) --" ./e2e

bench-order: guest ## what a planned move loses, by the order of the sync daemons
	$(on-lab) -run '^$$' -bench BenchmarkOrderOfDaemons -benchtime 4x -timeout 15m -exec '$(GUEST) --timeout 900 $(lab-files) --' ./e2e

# PART: droute or snat. One case: make bench-join PART=droute CONNECTIONS=100000
# The kernel's table has 2^BITS hash buckets. The Debian 12 default: make bench-join BITS=12
bench-join: PACE = 0
bench-join: CONNECTIONS = 100000 1000000
bench-join: BITS = 20
bench-join: build guest ## how long a standby needs to learn CONNECTIONS, and the memory and CPU time that they cost; prints a table
	IPVS_HA_BENCH_COMMAND='make bench-join$(call given,PART BITS) CONNECTIONS="$(CONNECTIONS)"' IPVS_HA_BENCH_HOST="$(host)" IPVS_HA_CONNECTIONS='$(CONNECTIONS)' \
	$(on-lab) -vet=off -v -run '^$$' -bench 'BenchmarkJoin/$(PART)' -benchtime 1x -timeout 1h \
		-exec '$(GUEST) --boot ip_vs.conn_tab_bits=$(BITS) --mem 4096 --timeout 1200 $(lab-files) --' ./e2e

# PART: loss, delay, cpu, burst, idle or first; the last two take OLD. One case: make bench-sync PART=loss/keepalived
bench-sync: override PACE = 0
bench-sync: RUNS = 3
bench-sync: BITS = 18
bench-sync: build guest ## which young connections survive, compared with keepalived; the delay and cost of sync; prints a table
	$(if $(OLD),$(MAKE) $(call release,$(OLD)))
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-sync$(call given,RUNS PART BITS OLD)' IPVS_HA_BENCH_HOST="$(host)" IPVS_HA_RUNS=$(RUNS) \
	$(with-old) $(on-lab) -vet=off -v -run '^$$' -bench 'BenchmarkSync/$(PART)' -benchtime 1x -timeout 2h \
		-exec "$(GUEST) --boot ip_vs.conn_tab_bits=$(BITS) --timeout 720 $(lab-files) $(if $(OLD),--file $(call release,$(OLD))) $(keepalived-files) --" ./e2e

# PART: loss, crowd or rate. RATES are the new connections a second that one real server is offered, each for MINUTES.
# Through a pool of two source addresses: make bench-nat PART=rate SOURCES=2 RATES=1500
bench-nat: override PACE = 0
bench-nat: RATES = 400 500 700
bench-nat: MINUTES = 5
bench-nat: SOURCES = 1
bench-nat: build guest ## source NAT: what a host loss breaks, compared with keepalived; the rate of connections to one server; prints a table
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-nat$(call given,PART KERNEL SOURCES MINUTES) RATES="$(RATES)"' IPVS_HA_BENCH_HOST="$(host)" IPVS_HA_RATES='$(RATES)' IPVS_HA_MINUTES=$(MINUTES) \
	IPVS_HA_SOURCES=$(SOURCES) $(on-lab) -vet=off -v -run '^$$' -bench 'BenchmarkNAT$$/$(PART)' -benchtime 1x -timeout 2h \
		-exec "$(GUEST) --boot ip_vs.conn_tab_bits=18 --timeout 720 $(lab-files) $(keepalived-files) --" ./e2e

# PART: rest or ramp, and after a slash new or old. On the ramp, each of two directors gets CONNECTIONS conntrack entries.
bench-nat-pauses: override PACE = 0
bench-nat-pauses: CONNECTIONS = 500000
bench-nat-pauses: build guest ## source NAT: how long the conntrack table of a host with 16 GiB holds up a client; takes OLD; prints a table
	$(if $(OLD),$(MAKE) $(call release,$(OLD)))
	IPVS_HA_BENCH_COMMAND='make bench-nat-pauses$(call given,PART OLD KERNEL CONNECTIONS)' IPVS_HA_BENCH_HOST="$(host)" IPVS_HA_CONNECTIONS=$(CONNECTIONS) \
	$(with-old) $(on-lab) -vet=off -v -run '^$$' -bench 'BenchmarkNATPauses/$(PART)' -benchtime 1x -timeout 2h \
		-exec '$(GUEST) --mem 16384 --timeout 720 $(lab-files) $(if $(OLD),--file $(call release,$(OLD))) --' ./e2e

# PART: keepalived or ipvs-ha.
bench-deploy: override PACE = 0
bench-deploy: build guest ## the requests that fail while edits of the file replace all servers, compared with keepalived; prints a table
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-deploy$(call given,PART KERNEL SEED)' IPVS_HA_BENCH_HOST="$(host)" \
	$(on-lab) -vet=off -v -run '^$$' -bench 'BenchmarkDeploy/$(PART)' -benchtime 1x -timeout 1h \
		-exec "$(GUEST) --timeout 360 $(lab-files) --file $(CURDIR)/.guest/nginx $(keepalived-files) --" ./e2e

# PART: keepalived, ipvs-ha or, with OLD, release.
bench-persistence: override PACE = 0
bench-persistence: build guest ## the persistent clients that a move sends to another server, compared with keepalived; prints a table
	$(if $(OLD),$(MAKE) $(call release,$(OLD)))
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-persistence$(call given,PART OLD KERNEL SEED)' IPVS_HA_BENCH_HOST="$(host)" \
	$(with-old) $(on-lab) -vet=off -v -run '^$$' -bench 'BenchmarkPersistence$$/$(PART)' -benchtime 1x -timeout 2h \
		-exec "$(GUEST) --timeout 360 $(lab-files) $(if $(OLD),--file $(call release,$(OLD))) $(keepalived-files) --" ./e2e

# One number of directors: make bench-anycast PART=4
bench-anycast: override PACE = 0
bench-anycast: build guest ## 2, 4 and 8 active directors: their shares, the cost of sync, and what a host loss breaks; prints a table
	IPVS_HA_BENCH_COMMAND='make bench-anycast$(call given,PART ROUTING)' IPVS_HA_BENCH_HOST="$(host)" \
	$(on-lab) -vet=off -v -run '^$$' -bench 'BenchmarkAnycast/$(PART)' -benchtime 1x -timeout 1h \
		-exec '$(GUEST) --boot ip_vs.conn_tab_bits=16 --timeout 720 $(lab-files) $(routing-files) --' ./e2e

# One of its parts, changes, large or writes: make bench-agent PART=writes
PART ?=
MINUTES ?= 1
bench-agent: build guest ## whole agents: changes, a large table, memory, steady writes for MINUTES; prints a table
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make bench-agent$(if $(PART), PART=$(PART)) MINUTES=$(MINUTES)' IPVS_HA_BENCH_HOST="$(host)" \
	IPVS_HA_MINUTES=$(MINUTES) $(on-lab) -v -run '^$$' -bench 'BenchmarkAgent$(if $(PART),/$(PART))' -benchtime 1x -timeout 20m \
		-exec "$(GUEST) --mem 3072 --timeout 1200 $(lab-files) $(keepalived-files) --" ./e2e

# PART: 20_services, 2000_services or 100000_connections. Only the release's columns: OLD=911022f2 PART=old
bench-calls: override PACE = 0
bench-calls: build guest ## the time and the instructions of each command and route, in a small, a large and a busy pair; takes OLD; prints a table
	$(if $(OLD),$(MAKE) $(call release,$(OLD)))
	IPVS_HA_BENCH_COMMAND='make bench-calls$(call given,PART OLD KERNEL)' IPVS_HA_BENCH_HOST="$(host)" $(with-old) \
	$(on-lab) -vet=off -v -run '^$$' -bench 'BenchmarkCalls/$(PART)' -benchtime 1x -timeout 1h \
		-exec '$(GUEST) --boot ip_vs.conn_tab_bits=18 --timeout 1200 $(lab-files) $(if $(OLD),--file $(call release,$(OLD))) --' ./e2e

# Parts: exit, blocked, cut_off, return, schedulers, failover. The rest runs on this host, which should be
# otherwise idle: 10,000 checks a second for MINUTES, in four parts. Rows of the table come last.
bench-health: build guest ## health checks compared with keepalived, and 10,000 a second on this host; prints a table
	$(with-keepalived) && { \
	IPVS_HA_BENCH_COMMAND='make bench-health$(if $(PART), PART=$(PART)) MINUTES=$(MINUTES)' IPVS_HA_BENCH_HOST="$(host)" \
	$(on-lab) -run '^$$' -bench 'BenchmarkHealth$(if $(PART),/$(PART))' -benchtime 1x -timeout 20m \
		-exec "$(GUEST) --timeout 1200 $(lab-files) $(keepalived-files) --" ./e2e && \
	$(if $(PART),true,go test -p 1 $(isolated) -run '^$$' -bench 'BenchmarkPace|BenchmarkChecks' -benchtime $(MINUTES)m -timeout 1h ./internal/health ./internal/agent | grep -v level=); \
	} | awk '/^[|]/ { rows = rows $$0 "\n"; next } { print; fflush() } END { printf "\n%s", rows }'

campaign: RUNS = 50
campaign: build ## every fault RUNS times, in about an hour; prints a table
	$(with-keepalived) && \
	IPVS_HA_BENCH_COMMAND='make campaign RUNS=$(RUNS)' IPVS_HA_BENCH_HOST="$(host)" \
	IPVS_HA_RUNS=$(RUNS) $(call only,campaign) $(on-lab) -v -parallel 4 -timeout 2h \
		-exec "$(GUEST) --guest --timeout 7200 $(lab-files) $(keepalived-files) --" ./e2e

# One profile, 50 times: make campaign-native PROFILE=fast RUNS=50
# One test: make campaign-native RUN=TestUnnoticedMovesAtSpeed RUNS=100
# Groups with one owner, in more labs at a time: make campaign-native RUN=TestGroupFaults PROFILE=lan RUNS=20 LABS=7
campaign-native: LABS = 4
campaign-native: build ## faults that do not affect the whole host, RUNS times in each profile, in namespaces of this host; prints a table
	IPVS_HA_BENCH_COMMAND='make campaign-native$(call given,RUN RUNS PROFILE LABS)' IPVS_HA_BENCH_HOST="$(host)" \
	IPVS_HA_RUNS=$(RUNS) $(call only,native-campaign) $(on-lab) -v -parallel $(LABS) -timeout 5h -run '^($(or $(RUN),.*))$$/^($(or $(PROFILE),.*))$$' \
		-exec "$(GUEST) --native --timeout 18000 --" ./e2e
