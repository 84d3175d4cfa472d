package e2e_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// A drawnFile is a keepalived.conf of common features, for each of its hosts.
type drawnFile struct {
	hosts      int
	listing    string // how it names the hosts
	preemption string // a line of each instance
	master     bool   // the highest priority has state MASTER
	trackers   []drawnTracker
	units      []drawnUnit
}

// The ways in which people list their hosts.
const (
	multicast       = "multicast"
	otherPeers      = "the others"
	sourceAndOthers = "a source and the others"
	sourceAndAll    = "a source and all"
	allPeers        = "all"
)

type drawnTracker struct {
	kind, name string // script, file or interface
	weight     int
}

// A drawnUnit is an instance, or a sync group of two.
type drawnUnit struct {
	instances []drawnSpeaker
	group     *drawnSpeaker
	trackers  []int // indexes in the file's
	inGroup   bool  // the sync group lists the trackers, and not its instances
	weighted  bool  // sync_group_tracking_weight
	mirrored  bool  // the last host has the highest priority
}

// A drawnSpeaker is an instance or a sync group, with the keywords of its notify scripts.
type drawnSpeaker struct {
	name     string
	id       int
	notifies []string
}

func (s drawnSpeaker) vip() string { return fmt.Sprint("10.9.0.", 100+s.id) }

func drawn[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func drawFile(r *rand.Rand) *drawnFile {
	f := &drawnFile{
		hosts:      drawn(r, 2, 2, 2, 3, 3, 4),
		listing:    drawn(r, multicast, otherPeers, sourceAndOthers, allPeers, sourceAndAll),
		preemption: drawn(r, "", "", "nopreempt", "preempt_delay 1"),
	}
	f.master = f.preemption == "" && drawn(r, false, true)
	var all []int
	for n := range drawn(r, 1, 2, 2) {
		// Priorities are 30 apart, and no two of these weights make them equal.
		t := drawnTracker{drawn(r, "script", "script", "script", "file", "interface"), fmt.Sprint("t", n), drawn(r, 0, 0, 0, -7, -40, -64, 11, 38)}
		if t.kind == "file" {
			t.weight = min(t.weight, -t.weight)
		}
		f.trackers, all = append(f.trackers, t), append(all, n)
	}
	speaker := func(name string, id int) drawnSpeaker {
		return drawnSpeaker{name, id, strings.Fields(drawn(r,
			"notify", "notify_master notify_backup", "notify_master notify_backup notify_fault", "notify_master notify_fault notify_stop",
			"notify_master notify_backup notify_fault notify_stop notify"))}
	}
	first := drawnUnit{instances: []drawnSpeaker{speaker("A", 1)}, trackers: all}
	second := drawnUnit{instances: []drawnSpeaker{speaker("B", 2)}, trackers: all}
	switch drawn(r, "one", "one", "sync group", "sync group", "two", "own trackers", "mirrored") {
	case "one":
		f.units = []drawnUnit{first}
	case "sync group":
		first.instances, first.group = append(first.instances, second.instances...), new(speaker("G", 0))
		first.inGroup, first.weighted = drawn(r, false, true), drawn(r, false, true)
		f.units = []drawnUnit{first}
	case "two":
		f.units = []drawnUnit{first, second}
	case "own trackers":
		first.trackers, second.trackers = all[:1], all[1:]
		f.units = []drawnUnit{first, second}
	case "mirrored": // other files leave prefer to their reader, or wait 30 s for each failback
		f.hosts, f.listing, f.preemption, f.master, second.mirrored = 2, sourceAndOthers, drawn(r, "nopreempt", "preempt_delay 1"), false, true
		f.units = []drawnUnit{first, second}
	}
	return f
}

const topPriority = 190

func (f *drawnFile) priority(u drawnUnit, host int) int {
	if u.mirrored {
		host = f.hosts - 1 - host
	}
	return topPriority - 30*host
}

func (u drawnUnit) speakers() []drawnSpeaker {
	if u.group == nil {
		return u.instances
	}
	return append(slices.Clone(u.instances), *u.group)
}

// text returns the file of one host.
func (f *drawnFile) text(host int) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	finish := func(s drawnSpeaker, trackers []int, lists bool) {
		for _, n := range trackers {
			if t := f.trackers[n]; lists && t.kind == "interface" {
				line("track_interface {\n%s weight %d\n}", t.name, t.weight)
			} else if lists {
				line("track_%s {\n%s\n}", t.kind, t.name)
			}
		}
		for _, keyword := range s.notifies {
			line(`%s "/run/say %s %[1]s 'two words'"`, keyword, s.name)
		}
		line("}")
	}
	for _, t := range f.trackers {
		switch t.kind {
		case "script":
			line("vrrp_script %s {\nscript /run/%[1]s.sh\ntimeout 10\nweight %d\n}", t.name, t.weight)
		case "file":
			line("track_file %s {\nfile /run/%[1]s\nweight %d\n}", t.name, t.weight)
		}
	}
	for _, u := range f.units {
		if u.group != nil {
			line("vrrp_sync_group G {\ngroup {\nA\nB\n}")
			if u.weighted {
				line("sync_group_tracking_weight")
			}
			finish(*u.group, u.trackers, u.inGroup)
		}
		for _, s := range u.instances {
			line("vrrp_instance %s {\ninterface eth0\nvirtual_router_id %d\npriority %d\n%s", s.name, s.id, f.priority(u, host), f.preemption)
			if f.master && f.priority(u, host) == topPriority {
				line("state MASTER")
			}
			line("%svirtual_ipaddress {\n%s\n}", f.peers(host), s.vip())
			finish(s, u.trackers, !u.inGroup)
		}
	}
	return b.String()
}

func (f *drawnFile) peers(host int) (text string) {
	switch f.listing {
	case multicast:
		return ""
	case sourceAndOthers, sourceAndAll:
		text = "unicast_src_ip " + oracleAddress(host) + "\n"
	}
	text += "unicast_peer {\n"
	for peer := range f.hosts {
		if peer != host || f.listing == allPeers || f.listing == sourceAndAll {
			text += oracleAddress(peer) + "\n"
		}
	}
	return text + "}\n"
}

// prepare returns a script that creates the tracked object, which passes.
func (t drawnTracker) prepare() string {
	if t.kind == "interface" {
		return fmt.Sprintf("ip link add %s type veth peer name %[1]sp && ip link set %[1]sp up && %s", t.name, t.set(false))
	}
	return fmt.Sprintf(`printf '#!/bin/sh\nread n </run/%s; exit $n\n' >/run/%[1]s.sh && chmod +x /run/%[1]s.sh && %s`, t.name, t.set(false))
}

// set returns a script that breaks or repairs the tracked object.
func (t drawnTracker) set(failing bool) string {
	link, number := "up", 0
	if failing {
		link, number = "down", 1
	}
	if t.kind == "interface" {
		return fmt.Sprintf("ip link set %s %s", t.name, link)
	}
	return fmt.Sprintf("echo %d >/run/next && mv /run/next /run/%s", number, t.name)
}

// A hostWorld is what the events have done to a host.
type hostWorld struct {
	absence string // one of the absences, or ""
	failing [2]bool
}

// The absences of a host.
const (
	hostStopped   = "stopped"
	hostLost      = "lost"
	hostUnplugged = "unplugged"
)

// drawEvent returns the next state of one host. owner is the likeliest one, and some host always stays.
func (f *drawnFile) drawEvent(r *rand.Rand, world []hostWorld, owner int) (host int, next hostWorld) {
	host = drawn(r, owner, r.IntN(f.hosts))
	next = world[host]
	switch absence := drawn(r, "", "", "", "", "", hostStopped, hostLost, hostUnplugged); {
	case next.absence != "":
		next.absence = ""
	case absence != "" && len(presentIn(world)) > 1:
		next.absence = absence
	default:
		n := r.IntN(len(f.trackers))
		next.failing[n] = !next.failing[n]
	}
	return host, next
}

func presentIn(world []hostWorld) (hosts []int) {
	for i, h := range world {
		if h.absence == "" {
			hosts = append(hosts, i)
		}
	}
	return hosts
}

// A vrrpRank is what keepalived makes of a host's trackers.
type vrrpRank struct {
	priority, failures int
	fault              bool
}

func (f *drawnFile) rank(u drawnUnit, host int, w hostWorld) vrrpRank {
	r := vrrpRank{priority: f.priority(u, host), fault: w.absence == hostUnplugged}
	for _, n := range u.trackers {
		t := f.trackers[n]
		if fixed := u.group != nil && !u.weighted && !u.inGroup; fixed && t.weight != 0 {
			if t.kind != "interface" {
				continue
			}
			t.weight = 0
		}
		if w.failing[n] {
			r.priority, r.failures, r.fault = r.priority+min(t.weight, 0), r.failures+1, r.fault || t.weight == 0
		} else {
			r.priority += max(t.weight, 0)
		}
	}
	r.priority = min(max(r.priority, 1), 254)
	return r
}
