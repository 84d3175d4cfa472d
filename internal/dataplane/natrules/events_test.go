package natrules

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// The states of TCP, in conntrack's numbering, and those that last only for a round trip.
var (
	stateNames    = strings.Fields("NONE SYN_SENT SYN_RECV ESTABLISHED FIN_WAIT CLOSE_WAIT LAST_ACK TIME_WAIT CLOSE")
	passingStates = strings.Fields("SYN_RECV FIN_WAIT LAST_ACK")
)

// An ending is the way in which a connection ends, after one half has been closed.
type ending struct{ serverFirst, reset bool }

var endings = []ending{{false, false}, {true, false}, {false, true}, {true, true}}

// A route is where a connection begins and ends; see lab.connect.
type route struct{ from, service, to, server string }

// attribute returns the value of a nested attribute, or nil.
func attribute(list []byte, path ...uint16) []byte {
	for _, kind := range path {
		all := must(netlink.UnmarshalAttributes(list))
		i := slices.IndexFunc(all, func(a netlink.Attribute) bool { return a.Type&nl.NLA_TYPE_MASK == kind })
		if i < 0 {
			return nil
		}
		list = all[i].Data
	}
	return list
}

// reports opens and ends a connection, and checks which states a listener without a filter hears of.
func (l *lab) reports(r route, e ending, onlyLasting bool) {
	l.Helper()
	const groups = 1<<(unix.NFNLGRP_CONNTRACK_NEW-1) | 1<<(unix.NFNLGRP_CONNTRACK_UPDATE-1)
	events := must(netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{Groups: groups}))
	defer events.Close()
	_ = events.SetDeadline(time.Now().Add(patience))

	near, far := l.connect(r.from, r.service, r.to, r.server)
	first, second := near.(*net.TCPConn), far.(*net.TCPConn)
	if e.serverFirst {
		first, second = second, first
	}
	_ = first.CloseWrite()
	must(io.ReadAll(second))
	l.download(first, second)

	want := strings.Fields("SYN_SENT SYN_RECV ESTABLISHED FIN_WAIT CLOSE_WAIT LAST_ACK TIME_WAIT")
	if e.reset {
		_ = second.SetLinger(0)
		want = append(want[:5], "CLOSE")
	}
	_ = second.Close()
	if onlyLasting {
		want = slices.DeleteFunc(want, func(state string) bool { return slices.Contains(passingStates, state) })
	}

	var got []string
	for !slices.Contains(got, want[len(want)-1]) {
		messages, err := events.Receive()
		if err != nil {
			l.Fatalf("%+v, %+v: after %v: %v", r, e, got, err)
		}
		for _, m := range messages {
			entry := m.Data[nl.SizeofNfgenmsg:]
			state := attribute(entry, nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE)
			from := attribute(entry, nl.CTA_TUPLE_ORIG, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_SRC_PORT)
			if state != nil && binary.BigEndian.Uint16(from) == local(near).Port() {
				got = append(got, stateNames[state[0]])
			}
		}
	}
	if !slices.Equal(got, want) {
		l.Errorf("%+v, %+v: the kernel reports %v, want %v", r, e, got, want)
	}
}

// testEvents: a translated connection of a service reports only its lasting states, on any route. No other loses an event.
func (l *lab) testEvents() {
	var (
		plain       = route{"client", "@9.100:80", "server", "@9.21:8080"}
		list        = route{"client", "@9.100:7400", "server", "@9.21:7400"}
		localClient = route{director, "@9.100:80", "server", "@9.21:8080"}
		localServer = route{"client", "@9.100:81", director, "@9.11:8081"}
		toOwner     = route{"client", "@9.22:88", "server", "@9.22:88"} // as from a container on a standby
		noService   = route{director, "@9.21:8080", "server", "@9.21:8080"}
	)
	each := func(onlyLasting bool, ends []ending, routes ...route) {
		l.Helper()
		for _, r := range routes {
			for _, e := range ends {
				l.reports(r, e, onlyLasting)
			}
		}
	}

	l.sh("nft insert rule IP " + TableName + " restore-source counter")
	each(true, endings, plain)
	if rewritten := l.packets(TableName, "restore-source"); rewritten != "0" {
		l.Errorf("%s answers get the source that they have", rewritten)
	}
	each(true, endings, list)
	each(false, endings[:2], localClient, localServer)

	l.sh(`nft 'table IP other {
		chain leaving { type nat hook postrouting priority 100; tcp dport { 88, 8080 } snat to @9.11:4100-4199; }
		chain arriving { type nat hook input priority 100; tcp dport 8081 snat to :4200-4299; }; }'`)
	each(true, endings[:2], localClient, localServer, toOwner)
	each(false, endings[:2], noService)

	l.sh("nft 'delete table IP other; flush chain IP " + TableName + " events'")
	each(false, endings, plain)
	l.keeper.Check()
}
