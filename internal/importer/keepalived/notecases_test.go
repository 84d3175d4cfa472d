package keepalived_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

// noteCases has a case for each note that asks the operator to act.
func noteCases() []noteCase {
	return slices.Concat(hostCases, addressCases, groupCases, serverCases, selfCases, clientCases, checkCases, trackCases, hookCases, fileCases)
}

func does(steps ...step) []step   { return steps }
func by(tests ...string) []string { return tests }

// The parts of the smallest files.
var (
	oneVIP  = vrrp("A", 100, "")
	peered  = unicast("10.9.0.11", "10.9.0.12")
	twoVIPs = vrrp("A", 100, peered+"state MASTER;priority 150") + vrrp("B", 101, peered)
	webSite = web("", "")
)

const (
	tcpCheck   = "TCP_CHECK {;}"
	twoServers = "real_server 10.9.0.22 80 {;};"
	sorry      = "sorry_server 10.9.0.30 80"
	anycasting = `quorum_up "ip addr add 192.0.2.6/32 dev lo";quorum_down "ip addr del 192.0.2.6/32 dev lo"`
)

// web returns a service on the VIP, with these lines in it and in its real server.
func web(settings, inServer string) string {
	return lone("10.9.0.100 80", settings, "10.9.0.21 80", inServer)
}

// itself returns the file of a host that is the only real server of its service.
func itself(settings, server, inServer string) string {
	return vrrp("A", 100, peered) + lone("10.9.0.100 80", settings, server, inServer)
}

func inGlobals(lines string) string { return "global_defs {;" + lines + ";};" + oneVIP }

// trackingScript returns a file with a vrrp_script that has these lines, and an instance that tracks it.
func trackingScript(lines, inInstance string) string {
	return "vrrp_script s {;" + lines + ";};" + vrrp("A", 100, "track_script {;s;};"+inInstance)
}

func notifying(line string) string { return vrrp("A", 100, line) }

var hostCases = []noteCase{
	{
		note: `With only two machines, import with --peer`, file: oneVIP,
		steps: does(importsAgain(withPeer)), tests: by("TestImportOfAPair", "TestTakeoverOnTheSameHosts"),
	},
	{
		note: `leaves out the lines for (\w+),.* import again with that and --force`, file: notifying("@main priority 150"), peer: true,
		steps: does(importsAgain(func(o *operator) { o.options.ID = o.quotes.Replace("$1") })), tests: by("TestImportOfAPairReplacesOnlyWithForce"),
	},
	{
		note: `For a single host, set (expect: 1), and delete (join)`, file: webSite,
		steps: does(keepsNodes(1), inConfigs("cluster", "$1", "$2: null")), effect: `Join:\[\] Expect:1`,
	},
	{note: `give the cluster a secret`, file: oneVIP, tests: by("TestEveryNodeNamesTheSecret")},
	{
		note: `use only two, with (pair: true)\. After a lasting loss, (ipvs-ha recover)`, file: oneVIP,
		steps: does(keepsNodes(2), inConfigs("cluster", "expect: null", "$1"), runs("$2")), effect: `Pair:true`, tests: by("TestImportNoteOfNATInOneSubnet"),
	},
	{
		note: `import the file once for each host, with --config-id`, file: notifying("@lb1 priority 150;@lb2 priority 100"),
		steps: does(importsAgain(func(o *operator) { o.options.ID = "lb1" })),
	},
	{
		note: `takes every address in unicast_peer for another host.* add (unicast_src_ip) with its address`, file: notifying("unicast_peer {;10.9.0.11;10.9.0.12;}"),
		steps: does(editsFile("unicast_peer", "$1 10.9.0.11;unicast_peer")), effect: `Pair:true`,
	},
	{
		note: `If this is another host's file, add (unicast_src_ip)`, file: notifying("unicast_peer {;10.9.0.11;10.9.0.12;}"), on: machine("10.9.0.11"),
		steps: does(editsFile("unicast_peer", "$1 10.9.0.13;unicast_peer")), effect: `Address:10.9.0.13 .*Expect:3`,
	},
	{
		note: `give the other hosts the same configuration, with their own address`, file: notifying("unicast_src_ip 10.9.0.11;unicast_peer {;" + repeated(8, "10.9.1.1NUMBER;") + "}"),
		steps: does(func(o *operator) {
			o.configs = append(o.configs, o.parse(string(o.format(o.configs[0]))))
			o.edit(o.configs[len(o.configs)-1], "cluster", []string{"address: 10.9.1.17"})
		}),
		effect: `Address:10.9.1.17 `,
	},
	{
		note: `a node cannot use (\S+); give the agents other addresses`, file: notifying("unicast_src_ip fe80::1%eth0"),
		steps: does(inOwnConfigs("cluster", "address: OWN")), effect: `Address:10.9.0.31 `,
	},
	{note: `run on this host: (ipvs-ha prefer .*)`, file: notifying("priority 150"), steps: does(pastes("$1"), runs("$1")), tests: by("TestOraclePreemption")},
	{
		note: `if two hosts have them, add 1 for the higher one.* \$\(hostname\) (\d+)`, file: notifying("priority 151"),
		steps: does(func(o *operator) { // the sum must not pass the next priority's number
			var own, next int
			_, err := fmt.Sscan(o.quotes.Replace("$1"), &own)
			o.must(err)
			o.file = o.replace(o.file, "151", "160")
			o.convert()
			_, err = fmt.Sscanf(o.find("ipvs-ha prefer").Verbatim[0], "ipvs-ha prefer $(hostname) %d", &next)
			if err != nil || own+1 > next {
				o.t.Errorf("%d+1 is above %d: %v", own, next, err)
			}
		}),
	},
	{note: `add (failback: 30s) to cluster`, file: oneVIP, steps: does(inConfigs("cluster", "$1")), effect: `Failback:30s`, tests: by("TestImportNoteOfFailback")},
	{
		note: `to prevent that, delete cluster\.(failback)`, file: vrrp("A", 100, "preempt_delay 5") + vrrp("B", 101, "nopreempt"),
		steps: does(inConfigs("cluster", "$1: null")), effect: `Failback:0s`,
	},
	{
		note: `run on the active keepalived host: (.* --syncid 100)$`, file: inGlobals("lvs_sync_daemon eth0 A id 0") + webSite,
		steps: does(pastes("$1")), tests: by("TestImportNoteOfTheSyncID"),
	},
	{note: `add (sync: \{enabled: false\}) to the table`, file: oneVIP + webSite, steps: does(inTable("", "$1")), effect: `sync:\{enabled:false`},
	{
		note: `systemctl edit (\S+), and add (ExecStartPre=\+-\S+) under`, file: inGlobals("startup_script /opt/up"),
		steps: does(editsUnit("$1", "$2")), tests: by("TestMigrationOfScripts"),
	},
	{
		note: `systemctl edit (\S+), and add (ExecStopPost=\+-\S+) under.*comment this line out`, file: inGlobals("shutdown_script /opt/down"),
		steps: does(editsUnit("$1", "$2")), tests: by("TestMigrationOfScripts"),
	},
	{
		note: `systemctl edit for (\S+) and for (\S+), and add (NetworkNamespacePath=\S+) under`, file: "net_namespace blue;" + oneVIP,
		steps: does(editsUnit("$1", "$3"), editsUnit("$2", "$3")), tests: by("TestMigrationInANamespace"),
	},
	{note: `run the agent in the VRF with ip vrf exec`, file: notifying("vrf blue"), tests: by("TestVRFs")},
	{note: `configure the addresses in`, file: "static_ipaddress {;10.7.0.2/24 dev eth0;};" + oneVIP, tests: by("TestImportNoteOfStaticRoutes")},
	{note: `configure the routes in`, file: "static_routes {;10.8.0.0/24 via 10.9.0.1;};" + oneVIP, tests: by("TestImportNoteOfStaticRoutes")},
	{note: `configure the rules in`, file: "static_rules {;from 10.9.0.100 table 7;};" + oneVIP, tests: by("TestImportNoteOfStaticRoutes")},
	{note: `use the metrics, or (ipvs-ha status) -o json`, file: inGlobals("enable_traps"), steps: does(runs("$1 --output"))},
	{note: `no D-Bus interface; use the API`, file: inGlobals("enable_dbus"), outside: "the operator's own program must change"},
	{note: `run (ipvs-ha apply) from a timer`, file: inGlobals("reload_time_file /run/when"), steps: does(runs("$1"))},
	{
		note: `to change that, set mail\.(from)`, file: inGlobals("notification_email {;a@example.com;};smtp_server 10.9.0.25;smtp_alert"),
		steps: does(inConfigs("mail", "$1: lb@example.com")), effect: `From:lb@example.com`,
	},
	{
		note: `"(root)" has no domain.* write that`, file: inGlobals("notification_email {;root;};smtp_server 10.9.0.25;smtp_alert"),
		steps: does(editsFile("$1", "$1@example.com")), effect: `root@example.com`,
	},
}

var addressCases = []noteCase{
	{
		note: `stays on the tunnel.* remove "(.*)" and import again`, file: vrrp("A", 100, "virtual_ipaddress {;10.9.0.101 dev tunl1;}"),
		steps: does(editsFile("$1", "")), effect: `Interface:eth0 Networks:map\[\]`, tests: by("TestImportNoteOfADeviceWithoutARP"),
	},
	{
		note: `by a route, remove "(.*)" and import again`, file: vrrp("A", 100, "virtual_ipaddress {;10.9.0.101 dev lo;}"),
		steps: does(editsFile("$1", "")), effect: `Interface:eth0 Networks:map\[\]`, tests: by("TestImportNoteOfADeviceWithoutARP"),
	},
	{
		note: `delete the line (vips): \[\] from the table.* set vip\.(interface), and add the addresses to vip\.(allow)`, file: webSite,
		steps:  does(inTable("", "$1: null"), inConfigs("", "vip: {$2: eth0, $3: [10.9.0.100/32]}")),
		effect: `Interface:eth0`, tests: by("TestImportNoteOfAFileWithoutInstances"),
	},
	{
		note: `add it to (vips), and to vip\.(allow)`, file: vrrp("A", 101, "") + webSite,
		steps:  does(inTable("", "$1: [10.9.0.100]"), inConfigs("vip", "$2: [10.9.0.100/32]")),
		effect: `vips:\[\{address:10.9.0.100/32`, tests: by("TestImportNoteOfAnUnlistedAddress"),
	},
	{
		note: `exclude ipvs-hidden.* begin it with: (.*)`, file: lone("192.0.2.6 80", anycasting, "10.9.0.21 80", tcpCheck),
		steps: does(pastes("$1")), tests: by("TestImportNoteOfAnycast"),
	},
	{
		note: `into a group with (everywhere: true) and (fallback: none), add it to vip\.(allow), and delete its entries in hooks\.services`,
		file: lone("192.0.2.6 80", anycasting, "10.9.0.21 80", tcpCheck) + lone("192.0.2.6 443", "", "10.9.0.21 443", tcpCheck),
		steps: does(
			inTable("", "groups: {edge: {vips: [192.0.2.6], $1, $2}}"),
			inConfigs("", "vip: {$3: [192.0.2.6/32]}", "hooks: null"),
		),
		effect: `everywhere:true.*fallback:none`,
	},
	{
		note: `replace (\S+) in the agents' configurations`, file: strings.Replace(oneVIP, "eth0", "eth0:1", 1),
		steps:  does(func(o *operator) { o.replace(o.im.Nodes[0].YAML, "interface: $1", "") }, inConfigs("vip", "interface: eth0")),
		effect: `Interface:eth0`,
	},
	{
		note: `Remove the key if no switch needs it`, file: "garp_group {;garp_interval 0.05;interfaces {;eth0;};};" + notifying("virtual_ipaddress {;10.8.0.100 dev eth1;}"),
		steps: does(inConfigs("vip", "arp_limit: null")), effect: `ARPLimit:0`,
	},
	{
		note: `give it to a VIP on the right interface`, file: notifying("virtual_ipaddress {;10.8.0.100 dev eth1;};virtual_routes {;10.6.0.0/24 via 10.7.0.1;}"),
		steps:  does(inTable("", "vips: null", "vips: [10.9.0.100, {address: 10.8.0.100, network: eth1, routes: [{to: 10.6.0.0/24, via: 10.7.0.1}]}]")),
		effect: `network:eth1,routes`,
	},
	{
		note: `table "(\w+)" is in the host's rt_tables; write that number`, file: notifying("virtual_routes {;10.6.0.0/24 via 10.9.0.1 table uplink;}"),
		steps: does(editsFile("$1", "7")), effect: `table:7`, tests: by("TestImportNoteOfANamedRoutingTable"),
	},
	{note: `drop those that no service takes`, file: notifying("no_accept"), outside: "the rule belongs to the operator's firewall"},
	{note: `if you want them dropped, add a firewall rule`, file: inGlobals("vrrp_strict"), outside: "the rule belongs to the operator's firewall"},
}

var (
	threeHosts    = unicast("10.9.0.11", "10.9.0.12", "10.9.0.13")
	amongThree    = vrrp("A", 100, threeHosts+"state MASTER") + vrrp("B", 101, threeHosts)
	trackingApart = trackingScript("script /opt/s", "") + vrrp("B", 101, "")
	prefersAgain  = inTable("groups/a", "prefer: null", "prefer: [lb2, lb1]")
	failsBack     = inTable("groups/a", "$1: [lb1]", "$2: 30s")
)

var groupCases = []noteCase{
	{
		note: `the group (\w+) prefers it. Add the other directors to (prefer)`, file: amongThree,
		steps: does(inTable("groups/$1", "$2: [10.9.0.12, 10.9.0.13]")), effect: `prefer:\[10.9.0.11,10.9.0.12,10.9.0.13\]`,
	},
	{
		note: `Give the group (\w+) the key (prefer)`, file: amongThree,
		steps: does(inTable("groups/$1", "$2: [10.9.0.13, 10.9.0.12]")), effect: `prefer:\[10.9.0.13,10.9.0.12\]`,
	},
	{note: `if not, reverse prefer`, file: twoVIPs, steps: does(prefersAgain), effect: `prefer:\[lb2,lb1\]`, tests: by("TestOracleGroupsActiveActive")},
	{note: `write those, or their names`, file: twoVIPs, steps: does(prefersAgain), effect: `prefer:\[lb2,lb1\]`},
	{note: `has placeholders that begin with address-of-`, file: notifying("state MASTER") + vrrp("B", 101, ""), steps: does(prefersAgain), effect: `prefer:\[lb2,lb1\]`},
	{
		note: `For the group (\w+) to move back to it, add (prefer: \[THAT-HOST\]) and (failback: 9s)`, file: trackingScript("script /opt/s", "preempt_delay 9") + vrrp("B", 101, ""),
		steps: does(inTable("groups/$1", "prefer: [lb1]", "$3")), effect: `prefer:\[lb1\],failback:9s`, tests: by("TestImportNoteOfFailback"),
	},
	{note: `a group without failback.* give it the keys (prefer) and (failback)`, file: trackingApart, steps: does(failsBack), effect: `failback:30s`},
	{
		note: `preempts in spite of this line.* give it the keys (prefer) and (failback)`, file: notifying("state MASTER;nopreempt") + vrrp("B", 101, ""),
		steps: does(failsBack), effect: `failback:30s`,
	},
	{
		note: `To part them, give each a group`, file: oneVIP + vrrp("B", 101, ""),
		steps: does(inTable("", "vips: null", "{vips: [], groups: {a: {vips: [10.9.0.100]}, b: {vips: [10.9.0.101]}}}")), effect: `b:\{vips:\[10.9.0.101\]`,
		tests: by("TestImportNoteOfPartedInstances"),
	},
	{note: `from files whose imports have the same groups`, file: twoVIPs, tests: by("TestBothHostsGetTheSameGroups", "TestOracleGroupsActiveActive")},
	{
		note: `If it is no gateway, give them a group each`, file: twoVIPs + vrrp("C", 102, "") + lone("10.9.0.102 80", "", "10.9.0.21 80", "") + web("lb_kind NAT", ""),
		steps: does(inTable("groups", "a: {vips: null}", "{a: {vips: [10.9.0.100]}, b: {vips: [10.9.0.101]}}")), effect: `b:\{vips:\[10.9.0.101\]`,
	},
	{
		note: `If their gateway is a VIP, check that it is in the same group`, file: twoVIPs + lone("10.9.0.100 80", "lb_kind NAT", "10.8.0.21 80", ""),
		steps:  does(inTable("groups", "b: null", "a: {vips: [10.9.0.101]}")),
		effect: `a:\{vips:\[10.9.0.100,10.9.0.101\]`, tests: by("TestImportNoteOfTheGateway"),
	},
	{
		note: `gives this mark to the addresses of only one group`, file: twoVIPs + lone("fwmark 1", "persistence_timeout 60", "10.9.0.21 80", ""),
		outside: "the rule belongs to the operator's firewall",
	},
	{
		note: `give (\w+) in checks\.sources an address of the host`, file: twoVIPs + web("", "TCP_CHECK {;bindto 10.9.0.101;}"),
		steps: does(inOwnConfigs("checks/sources", "$1: OWN")), effect: `bindto:\[10.9.0.32\]`, tests: by("TestImportNoteOfBindto"),
	},
}

var natToDirector = vrrp("A", 100, peered) + lone("10.9.0.100 80", "lb_kind NAT", "10.9.0.12 80", "")

var serverCases = []noteCase{
	{note: `sets the mark 7\. .*all need this same mark`, file: oneVIP + lone("fwmark 7", "", "10.9.0.21 80", ""), tests: by("TestImportNoteOfMarks")},
	{
		note: `sets the mark 8\. .*all need this same mark`, file: oneVIP + "virtual_server_group g {;fwmark 8;};" + lone("group g", "", "10.9.0.21 80", ""),
		tests: by("TestImportNoteOfMarks"),
	},
	{
		note: `a director too.* remove the address that you have added yourself`, file: vrrp("A", 100, peered) + lone("10.9.0.100 80", "", "10.9.0.12 80", ""),
		tests: by("TestImportNoteOfMarks", "TestImportNoteOfTunnels"),
	},
	{
		note: `tunl0 must stay up.*: (sysctl .*)`, file: vrrp("A", 100, peered) + lone("10.9.0.100 80", "lb_kind TUN", "10.9.0.12 80", ""),
		steps: does(pastes("$1")), tests: by("TestImportNoteOfTunnels"),
	},
	{
		note: `a director too.* add (snat: auto) to the service`, file: natToDirector,
		steps: does(inTable("services/0", "$1")), effect: `snat:auto`, tests: by("TestImportNoteOfNATToDirectors"),
	},
	{
		note: `a director too.* use (forward: droute)`, file: natToDirector,
		steps: does(inTable("services/0/destinations/0", "$1")), effect: `forward:droute`, tests: by("TestImportNoteOfNATToDirectors"),
	},
	{ // droute cannot change the port, so it is not offered
		note: `the source; add (snat: auto) to the service`, file: strings.Replace(natToDirector, "12 80", "12 8080", 1),
		steps: does(inTable("services/0", "$1")), effect: `snat:auto`,
	},
	{
		note: `in its own subnet.* add (snat: auto) to the service`, file: oneVIP + web("lb_kind NAT", ""),
		steps: does(inTable("services/0", "$1")), effect: `snat:auto`, tests: by("TestImportNoteOfNATInOneSubnet"),
	},
	{
		note: `add another of its addresses as a destination with (backup: true, checks: \[\])`, file: web("sorry_server 10.9.0.21 80", tcpCheck),
		steps: does(inTable("services/0", "destinations: [{address: '10.9.0.31:80', $1}]")), effect: `backup:true`, tests: by("TestImportNoteOfASorryServer"),
	},
	{
		note: `to set the flag, write (flags: .*)`, file: web("sh-port;lb_algo sh", ""),
		steps: does(inTable("services/0", "$1")), effect: `flags:\[sh-port\]`,
	},
	{
		note: `to use TCP, set (protocol TCP)`, file: strings.Replace(webSite, "protocol TCP", "", 1),
		steps: does(editsFile("lb_kind", "$1;lb_kind")), effect: `tcp://`, tests: by("TestImportNoteOfAMissingProtocol"),
	},
	{
		note: `an example in the default keepalived.conf; delete it`, file: webSite + lone("10.10.10.2 1358", "", "10.9.0.21 1358", ""),
		steps: does(editsFile(lone("10.10.10.2 1358", "", "10.9.0.21 1358", ""), "")),
	},
	{
		note:   `in a port list, such as (tcp://)ADDRESS(:80,443)`,
		file:   inGlobals("nftables_ipvs") + "virtual_server_group g {;10.9.0.100 80;10.9.0.100 443;};" + lone("group g", "persistence_timeout 60", "10.9.0.21", ""),
		steps:  does(inTable("", "services: null", "services: [{service: '$110.9.0.100$2', persistence: {timeout: 60s}, destinations: [10.9.0.21]}]")),
		effect: `10.9.0.100:80,443`, tests: by("TestImportNoteOfAPortList"),
	},
}

// replacesTable follows the first note of a file whose only server is the host itself.
var replacesTable = does(func(o *operator) { o.table = o.parse(o.note.Table) }, inConfigs("", "$YAML"))

const (
	tracksPort = `vips:\[\{address:10.9.0.100/32\}\].*services:\[\](?s:.*)Address:127.0.0.1:80 `
	otherSite  = "virtual_server 10.9.0.100 443 {;protocol TCP;lb_kind DR;real_server 10.9.0.21 443 {;};};"
)

// deletesFirstService keeps the others.
func deletesFirstService(o *operator) { o.table["services"] = o.table["services"].([]any)[1:] }

var selfCases = []noteCase{
	{
		note: `Replace the whole table with the lines below. Add track to each`, file: itself("", "10.9.0.11 80", tcpCheck),
		steps: replacesTable, effect: tracksPort, tests: by("TestImportNoteOfTheHostItself"),
	},
	{
		note: `a lasting rule such as: (.* --to-ports 8080)\.`, file: itself("lb_kind NAT", "10.9.0.11 8080", tcpCheck),
		steps: slices.Concat(replacesTable, does(pastes("$1"))), effect: `Address:127.0.0.1:8080 `, tests: by("TestImportNoteOfTheHostItself"),
	},
	{
		note: `If the server is another machine, change nothing`, file: notifying("nopreempt") + lone("10.9.0.100 80", "", "10.9.0.11 80", tcpCheck),
		steps: replacesTable, effect: tracksPort,
	},
	{
		note: `In the table, delete tcp://10.9.0.100:80, and add the line below`, file: itself("", "10.9.0.11 80", tcpCheck) + otherSite,
		steps: does(deletesFirstService, inTable("", "$TABLE"), inConfigs("", "$YAML")), effect: `services:\[\{service:tcp://10.9.0.100:443(?s:.*)Address:127.0.0.1:80 `,
	},
	{
		note: `replace services, checks and any sync with the lines below`, file: twoVIPs + lone("10.9.0.100 80", "", "10.9.0.11 80", tcpCheck),
		steps: does(inTable("", "{services: null, checks: null}", "$TABLE"), inConfigs("", "$YAML")), effect: `Address:127.0.0.1:80 .* Groups:\{text:a\}`,
	},
	{
		note: `add the entries below to track`, file: vrrp("A", 100, peered+"track_interface {;eth1;}") + lone("10.9.0.100 80", "", "10.9.0.11 80", tcpCheck),
		steps: does(replacesTable[0], inConfigs("", "track:\n$YAML")), effect: `Interface:eth1 .*Address:127.0.0.1:80 `,
	},
	{
		note: `Under hooks, remove the entries that name a deleted service`, file: itself("", "10.9.0.11 80", tcpCheck+";notify_up /opt/up"),
		steps: slices.Concat(replacesTable, does(inConfigs("", "hooks: null"))), effect: `Servers:\[\] Services:\[\]`,
	},
	{note: `for an SMTP greeting or a virtualhost, track a script`, file: itself("", "10.9.0.11 80", "SMTP_CHECK {;}"), steps: replacesTable, effect: tracksPort},
	{note: `does not test the body; for that, track a script`, file: itself("", "10.9.0.11 80", "HTTP_GET {;url {;path /;regex ok;};}"), steps: replacesTable, effect: tracksPort},
	{
		note: `if only a primary passes it, add (primary: true)`, file: itself("", "10.9.0.11 80", "MISC_CHECK {;misc_path /opt/check;}"),
		steps: slices.Concat(replacesTable, does(inConfigs("track/0", "$1"))), effect: `Primary:true`,
	},
	{
		note: `give it the servers of all hosts as destinations, and add its address to (vips) and to vip\.(allow)`, file: vrrp("A", 101, peered) + lone("10.9.0.100 80", "", "10.9.0.11 80", tcpCheck),
		steps:  does(inTable("services/0", "destinations: ['10.9.0.12:80']"), inTable("", "$1: [10.9.0.100]"), inConfigs("vip", "$2: [10.9.0.100/32]")),
		effect: `address:10.9.0.100/32.*address:10.9.0.12:80`, tests: by("TestImportNoteOfTheHostWithoutVIP"),
	},
	{
		note: `choose the table of the host that should serve`, file: itself("sorry_server 10.9.0.12 80", "10.9.0.11 80", tcpCheck),
		outside: "either table is used as it is",
	},
}

var comparesClients = by("TestOracleClients", "TestOracleClientsMany")

var clientCases = []noteCase{
	{
		note: `add (persistent_clients: stay) to the table, and remove (when_down): drain`, file: web("persistence_timeout 60", "inhibit_on_failure;"+tcpCheck),
		steps: does(inTable("", "$1"), inTable("services/0/health", "$2: null")), effect: `persistent_clients:stay`, tests: comparesClients,
	},
	{note: `To cut them at once, add (delete_delay: 0)`, file: web(twoServers, ""), steps: does(inTable("services/0", "$1")), effect: `delete_delay:0s`},
	{note: `to end those, use (ipvs-ha .*)`, file: web(sorry, tcpCheck), steps: does(runs("$1"))},
	{
		note: `it has no effect without checks.* add a check`, file: web("quorum 2;"+twoServers+sorry, ""),
		steps: does(editsFile("10.9.0.21 80 {", "10.9.0.21 80 {;"+tcpCheck)), effect: `checks:\[tcp`, tests: by("TestImportNoteOfAQuorumWithoutChecks"),
	},
}

func withSSL(lines string) string {
	return "SSL {;" + lines + ";};" + web("", "SSL_GET {;url {;path /;};}")
}

const (
	clientKey = "certificate /etc/ssl/lb.pem;key /etc/ssl/lb.key"
	miscCheck = `MISC_CHECK {;misc_path "/opt/check";}`
)

var checkCases = []noteCase{
	{
		note: `only names the command check, so each director must define it`, file: web("", miscCheck),
		steps: does(inConfigs("", "checks: null", "$YAML")), tests: by("TestOracleChecks"),
	},
	{
		note: `on each other director, put its own address into checks\.sources`, file: web("", "TCP_CHECK {;bindto 10.9.0.31;}"),
		steps: does(inOwnConfigs("checks/sources", "bindto: OWN")), effect: `bindto:\[10.9.0.32\]`, tests: by("TestImportNoteOfBindto"),
	},
	{
		note: `name the new file in checks\.(certificates): (.* -out (\S+)\))`, file: withSSL(clientKey + ";password secret"),
		steps: does(pastes("$2"), inConfigs("checks/$1/client", "key: $3")), effect: `Key:/etc/ssl/lb.key.plain`,
	},
	{note: `the client certificate and its key, readable by`, file: withSSL(clientKey), tests: by("TestImportNoteOfCertificates")},
	{
		note: `hide (/root/lb.key); move it`, file: withSSL("certificate /etc/ssl/lb.pem;key /root/lb.key"),
		steps: does(editsFile("$1", "/etc/ssl/lb.key")), effect: `Key:/etc/ssl/lb.key`,
	},
	{
		note: `define the file in checks\.(ca), and set tls\.(ca) and tls\.(verify)`, file: withSSL("ca /etc/ssl/ca.pem"),
		steps:  does(inConfigs("", "checks: {$1: {own: /etc/ssl/ca.pem}}"), inTable("checks/https/http/tls", "{$2: own, $3: true}")),
		effect: `verify:true(?s:.*)CA:map\[own:`, tests: by("TestImportNoteOfCertificates"),
	},
	{
		note: `nor the real server has a port; add (connect_port)`, file: lone("fwmark 1", "", "10.9.0.21", tcpCheck),
		steps: does(editsFile("TCP_CHECK {", "TCP_CHECK {;$1 80")), effect: `port:80`,
	},
	{
		note: `use an exec check whose command prints weight=N%, or (ipvs-ha .*)`, file: web("", "FILE_CHECK {;track_file f;}"),
		steps: does(runs("$1")),
	},
	{note: `there is no BFD; use a ping or tcp check`, file: web("", "BFD_CHECK {;name b;}"), steps: does(editsFile("BFD_CHECK {;name b;}", tcpCheck)), effect: `checks:\[tcp`},
	{
		note: `let the servers share checks`, file: lone("10.9.0.100 80", repeated(300, "real_server ADDRESS 80 {;HTTP_GET {;url {;path /"+strings.Repeat("x", 900)+"NUMBER;};};};"), "10.9.0.21 80", ""),
		steps: does(editsFile("path /"+strings.Repeat("x", 900), "path / #")),
	},
	{
		note: `For more attempts, set (retry) here`, file: web("", "TCP_CHECK {;nb_get_retry 3;}"),
		steps: does(editsFile("nb_get_retry", "$1")), effect: `fall:4`,
	},
	{
		note: `check that the regular expression still matches`, file: web("", "HTTP_GET {;url {;path /;regex ok;regex_options extended;};}"),
		outside: "only the operator knows what the servers answer",
	},
}

const (
	stopsKeepalived = "systemctl stop keepalived"
	weighted        = "script /opt/s;weight -20"
)

var (
	givesRoot   = by("TestSetPrivileges")
	manyWords   = strings.Repeat(" x", 70)
	tracksNginx = inConfigs("", "track: [{process: nginx}]")
)

var trackCases = []noteCase{
	{note: `which ipvs-ha-checker runs: enable that service`, file: trackingScript("script /opt/s", ""), tests: by("TestOracleTrack", "TestSetPrivileges")},
	{note: `If they need root, run ipvs-ha checker privileges root`, file: trackingScript("script /opt/s;user root", ""), tests: givesRoot},
	{note: `let it use systemctl start.* ipvs-ha checker privileges root`, file: trackingScript("script /opt/s", ""), tests: givesRoot},
	{
		note: `set (DynamicUser=no) and (User=nagios) with systemctl edit (\S+)`, file: trackingScript("script /opt/s;user nagios", ""),
		steps: does(editsUnit("$3", "$1"), editsUnit("$3", "$2")),
	},
	{
		note: `and (Group=monitor) with systemctl edit (\S+) .* set (ProtectHome=read-only)`, file: trackingScript("script /opt/s;user nagios monitor", ""),
		steps: does(editsUnit("$2", "$1"), editsUnit("$2", "$3")), tests: by("TestMigrationOfScripts"),
	},
	{
		note: `the script stops keepalived \((.*?)\).* let it exit with status (1) instead`, file: trackingScript("script SCRIPT", ""), script: "test -e /run/ok || " + stopsKeepalived,
		steps: does(editsScript("$1", "exit $2")), tests: by("TestImportNoteOfAScriptThatStopsKeepalived"),
	},
	{note: `^if the script stops keepalived`, file: trackingScript("script /opt/s", ""), tests: by("TestImportNoteOfAScriptThatStopsKeepalived")},
	{
		note: `hide (/root/s); move it, such as to /run or (\S+),`, file: trackingScript("script /root/s", ""),
		steps: does(editsFile("$1", "$2/s")), effect: `/usr/local/bin/s`,
	},
	{
		note: `sees no processes of other users.* track them with \{(process): NAME\}`, file: trackingScript(`script "/bin/sh -c 'ps ax | grep -c nginx'"`, ""),
		steps: does(inConfigs("", "track: null", "track: [{$1: nginx}]")), effect: `Process:nginx`,
	},
	{
		note: `add (primary: true) to the entry in track`, file: trackingScript("script /opt/s", ""),
		steps: does(inConfigs("track/0", "$1")), effect: `Primary:true`, tests: by("TestImportNoteOfAPrimary"),
	},
	{
		note: `looks for keepalived itself.* delete the entry from (track)`, file: trackingScript(`script "killall -0 keepalived"`, ""),
		steps: does(inConfigs("", "$1: null")), effect: `Track:\[\]`,
	},
	{note: `if they should stay, delete the entry from (track)`, file: trackingScript(weighted, "nopreempt"), steps: does(inConfigs("", "$1: null")), effect: `Track:\[\]`},
	{note: `should move nothing, delete the entry from (track)`, file: trackingScript(weighted, ""), steps: does(inConfigs("", "$1: null")), effect: `Track:\[\]`},
	{note: `to track it, delete the weight and import again`, file: trackingScript(weighted, "priority 255"), steps: does(editsFile("weight -20", "")), effect: `Track:\[\{`},
	{note: `add the quotes and import again`, file: trackingScript("script pgrep nginx", ""), steps: does(editsFile("pgrep nginx", `"pgrep nginx"`)), effect: `Process:nginx`},
	{note: `to run it in a shell, check its quotes and add`, file: trackingScript(`script "[[ -e /run/ok ]]"`, ""), steps: does(inConfigs("", "$YAML")), effect: `Track:\[\{`},
	{note: `add the script to (track: .*)`, file: trackingScript(`script "/opt/s`+manyWords+`"`, ""), steps: does(inConfigs("", "$1")), effect: `Track:\[\{`},
	{
		note: `track a part of it with (\{.*\})`, file: "vrrp_track_process p {;process java" + strings.Repeat(" -Dkey=value", 40) + ";};" + notifying("track_process {;p;}"),
		steps: does(inConfigs("", "track: [$1]")), effect: `Process:PATTERN`,
	},
	{
		note: `write (min: 1)`, file: "track_file f {;file /run/f;weight 10;};" + notifying("track_file {;f;}"),
		steps: does(inConfigs("track/0", "$1")), effect: `Min:1 `, tests: by("TestImportNoteOfAFileThatAttracts"),
	},
	{
		note: `in /etc/tmpfiles.d: (f\+ /run/f 0644 - - - 1)$`, file: "track_file f {;file /run/f;init_file 1 overwrite;};" + notifying("track_file {;f;}"),
		steps: does(pastes("$1")), tests: by("TestMigrationOfScripts"),
	},
	{
		note: `run (chmod 644 /run/f) before you start the agent`, file: "track_file f {;file /run/f;init_file;};" + notifying("track_file {;f;}"),
		steps: does(pastes("$1")), tests: by("TestMigrationOfScripts"),
	},
	{note: `to wait for something, track it`, file: inGlobals("vrrp_startup_delay 5"), steps: does(tracksNginx), effect: `Process:nginx`},
}

var hookCases = []noteCase{
	{note: `the command stops keepalived.* track it`, file: notifying(`notify_fault "` + stopsKeepalived + `"`), steps: does(tracksNginx), effect: `Process:nginx`},
	{
		note: `the script stops keepalived \((.*?)\).* remove that line.* track it`, file: notifying("notify_fault SCRIPT"), script: stopsKeepalived,
		steps: does(editsScript("$1", ""), tracksNginx), effect: `Process:nginx`,
	},
	{
		note: `the script runs (ipvsadm -A).* remove those lines, and put what they set up into the table`, file: notifying("notify_master SCRIPT"), script: "ipvsadm -A -t 10.9.0.100:80",
		steps: does(editsScript("$1", "#"), inTable("", "sync: null", "services: [{service: 'tcp://10.9.0.100:80', destinations: [10.9.0.21]}]")), effect: `tcp://10.9.0.100:80`,
	},
	{
		note: `adds or deletes the VIP (\S+),.* remove those lines`, file: notifying("notify_backup SCRIPT"), script: "ip addr add 10.9.0.100 dev lo",
		steps: does(editsScript("ip addr add $1 dev lo", "")),
	},
	{note: `could not read all of the script`, file: notifying("notify_master /nonexistent/up"), steps: does(editsFile("/nonexistent/up", "SCRIPT"))},
	{
		note: `reads at most 200 scripts.* Check yourself`, file: web(repeated(201, "real_server ADDRESS 80 {;notify_up SCRIPT.NUMBER;};"), ""), script: "true",
		outside: "the operator only reads the script; other cases have what may be in it",
	},
	{
		note: `seems to move an address in a cloud.* give that job to vip\.(attach)`, file: notifying(`notify_master "/usr/bin/hcloud floating-ip assign 1 2"`),
		steps: does(inConfigs("", "hooks: null", "vip: {$1: {run: [/opt/attach], verify: [/opt/verify]}}")), effect: `Run:\[/opt/attach\]`, tests: by("TestImportNoteOfACloud"),
	},
	{
		note:   `also tracked.* add (owner_only: true) to its entry in track.* replace (standby_first): false with (wait_for_standby: 10s)`,
		file:   trackingScript(`script "pidof dnsmasq"`, `notify_master "systemctl start dnsmasq";notify_backup "systemctl stop dnsmasq"`),
		steps:  does(inConfigs("track/0", "$1"), inConfigs("hooks", "$2: null", "$3")),
		effect: `OwnerOnly:true.*WaitForStandby:10s`, tests: by("TestImportNoteOfAProgramBesideTheVIP"),
	},
	{note: `^nft needs root.* run ipvs-ha checker privileges root`, file: notifying(`notify_master "nft -f /etc/active.nft"`), tests: givesRoot},
	{note: `^(sudo) cannot change the user.* remove it`, file: notifying(`notify_master "sudo /opt/up"`), steps: does(editsFile("$1 ", "")), effect: `Active:\[/opt/up\]`},
	{
		note: `write the command as (\[/bin/sh, -c, )"\.\.\."\]`, file: notifying(`notify_master "/bin/echo up >/run/state"`),
		steps: does(inConfigs("hooks", "active: null", `active: $1"echo up >/run/state"]`)), effect: `Active:\[/bin/sh -c`,
	},
	{
		note: `put it into a script, and add that to (hooks)`, file: notifying(`notify_master "/opt/up` + manyWords + `"`),
		steps: does(inConfigs("", "$1: {active: [/opt/all]}")), effect: `Active:\[/opt/all\]`,
	},
	{
		note: `write a script that runs the others`, file: repeated(65, "vrrp_instance INUMBER {;virtual_ipaddress {;10.9.1.1NUMBER;};notify_master /opt/NUMBER;};"),
		steps: does(inConfigs("hooks", "active: null", "active: [/opt/all]")), effect: `Active:\[/opt/all\]`,
	},
	{
		note: `Add the service that it changes to the table, with the same checks`, file: web("", tcpCheck+`;notify_down "ipvsadm -d -u 10.9.0.100:80 -r 10.9.0.21"`),
		steps: does(inTable("", "services: [{service: 'udp://10.9.0.100:80', checks: [tcp], destinations: [10.9.0.21]}]")), effect: `udp://10.9.0.100:80`,
	},
	{
		note: `When keepalived has stopped, run: (echo 'p /run/fifo 0644 .*)`, file: inGlobals("notify_fifo /run/fifo"),
		steps: does(pastes("$1")), tests: by("TestMigrationOfScripts"),
	},
	{
		note: `hide (/tmp/fifo), so the FIFO is (\S+); change the path in its reader`, file: inGlobals("notify_fifo /tmp/fifo"),
		steps: does(namesTheFIFO), tests: by("TestOracleNotify"),
	},
	{
		note: `create (/run/fifo), so the FIFO is (\S+)\. The script gets that`, file: inGlobals("notify_fifo /run/fifo;notify_fifo_script /opt/read"),
		steps: does(namesTheFIFO),
	},
}

// namesTheFIFO requires that the second quote of the note is the path to which the agents write.
func namesTheFIFO(o *operator) {
	_, nodes := o.site()
	if got, want := nodes[0].Hooks.FIFOs[0].Path, o.quotes.Replace("$2"); got != want {
		o.t.Errorf("the FIFO is %s, want %s", got, want)
	}
}

func withFiles(files keepalived.Files) step {
	return importsAgain(func(o *operator) { o.options.Files = files })
}

var fileCases = []noteCase{
	{
		note: `write the value into the file, and import the file again`, file: notifying("virtual_ipaddress {;${_ENV VIP};}"),
		steps: does(editsFile("${_ENV VIP}", "10.9.0.101")), effect: `10.9.0.101`,
	},
	{
		note: `import the file that is made from it`, file: notifying("virtual_ipaddress {;$VIP;}"),
		steps: does(editsFile("$VIP", "10.9.0.101")), effect: `10.9.0.101`,
	},
	{
		note: `no file matches (\S+); run the import where these files are`, file: oneVIP + "include missing.conf;",
		steps: does(withFiles(memory{}.with("missing.conf", vrrp("B", 101, "")))), effect: `10.9.0.101`,
	},
	{
		note: `if keepalived finds some, run the import where they are`, file: oneVIP + "include testdata/*.none;",
		steps: does(withFiles(memory{}.with("testdata/b.none", vrrp("B", 101, "")))), effect: `10.9.0.101`,
	},
}
