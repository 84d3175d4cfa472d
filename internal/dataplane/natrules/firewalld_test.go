package natrules

import (
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/model/natsets"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestKernelExemptionsFollowFirewalld(t *testing.T) {
	isolate(t)
	k, plain := newKeeper(t, t.TempDir(), defaultSysctls()), tableOf(examples[5], examples[11])
	if k.apply(t, plain); ruleset(t) != "" {
		t.Fatalf("without firewalld: %s", ruleset(t))
	}
	shell(t, "nft add table inet firewalld")
	k.rules.searched = time.Time{}
	k.apply(t, plain)
	want := ruleset(t)
	for _, element := range []string{"80 . tcp . 10.9.0.103", "80 . tcp . 10.9.0.21", "0x00000007"} {
		if !strings.Contains(want, element) {
			t.Errorf("no %s in %s", element, want)
		}
	}
	k.apply(t, plain.Replace(tableOf(examples...)))
	if set := shell(t, "nft list set ip ipvs-ha-nat requests"); strings.Contains(set, "10.9.0.100") {
		t.Errorf("a service with snat is exempt: %s", set)
	}
	saved := filepath.Join(t.TempDir(), "saved")
	shell(t, "nft list ruleset >"+saved+"; nft flush ruleset; nft -f "+saved+"; nft flush ruleset")
	k.Check()
	if k.apply(t, plain); ruleset(t) != want {
		t.Errorf("while firewalld reloads: %s", ruleset(t))
	}
	k.rules.nft.Forget()
	if repaired, _ := k.Check(); repaired != 0 {
		t.Errorf("%d repairs without a change", repaired)
	}

	k.rules.exempt.Limit = 2
	k.Extend(tableOf(examples[4], examples[5]), timeouts)
	if refused, _, warnings := k.Faults(); len(refused) > 0 || len(warnings) != 1 || warnings[0].Code != fault.Firewall {
		t.Errorf("without room: %v, %v", refused, warnings)
	}
	if k.apply(t, tableOf()); ruleset(t) != "" || k.used {
		t.Errorf("without services: checks (%t) or rules: %s", k.used, ruleset(t))
	}
}

// After a start, all elements go into one transaction. Those of IPv6 are the longest.
func TestKernelTakesFullSetsBesideFirewalld(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	testenv.Isolate(t)
	shell(t, "nft add table inet firewalld")
	var services []string
	for i := 1; i <= 150; i++ {
		const list = `{service: "tcp://[fd09::%d:%d]:2-510", %s destinations: [{address: "[fd08::%[1]d:%[2]d]", forward: masq}]}`
		services = append(services, fmt.Sprintf(list, 1, i, "snat: auto,"), fmt.Sprintf(list, 2, i, "snat: auto,"), fmt.Sprintf(list, 3, i, ""))
	}
	k := newKeeper(t, t.TempDir(), defaultSysctls())
	k.Extend(tableOf(services...), timeouts)
	elements := 0
	for _, set := range k.rules.contents {
		elements += len(set)
	}
	if limit := natsets.MaxElements + maxExempt; k.rulesErr != nil || elements < limit*99/100 {
		t.Errorf("%d of %d elements: %v", elements, limit, k.rulesErr)
	}
}

// The rules of firewalld drop the SYN-ACK of a server with masq, and the client's FIN, as invalid.
func TestKernelMasqBesideFirewalld(t *testing.T) {
	testenv.Need(t, testenv.IPVS)
	for name, ipv6 := range map[string]bool{"IPv4": false, "IPv6": true} {
		t.Run(name, func(t *testing.T) {
			l := newLab(t, ipv6)
			l.sh(`ip -n server route add default via @9.11
			for hook in input forward; do
				nft "table inet firewalld { chain $hook { type filter hook $hook priority 10; meta l4proto tcp ct state invalid drop; }; }"
			done`)
			l.serve(`{service: "tcp://@9.100:80", destinations: [{address: "@9.21:8080", forward: masq}]}`, translated("udp://@9.102:53", "@9.22:53"))
			l.closes("@9.100:80", "@9.21:8080")
			l.serve(`{service: "tcp://@9.100:81", destinations: [{address: "@9.21:8081", forward: masq}]}`)
			l.closes("@9.100:81", "@9.21:8081")
			l.serve(`{service: "tcp://@9.100:21", persistence: {timeout: 1m}, destinations: [{address: "@9.21:21", forward: masq}]}`)
			l.closes("@9.100:30000", "@9.21:30000")
		})
	}
}

// closes requires that the client reaches the server through a service, and that the server gets its FIN.
func (l *lab) closes(service, server string) {
	l.Helper()
	listener := must(inHost(l, "server", func() (net.Listener, error) { return net.Listen("tcp", l.text(server)) }))
	client, err := inHost(l, "client", func() (net.Conn, error) { return net.DialTimeout("tcp", l.text(service), patience) })
	if err != nil {
		l.Fatal(err)
	}
	accepted := must(listener.Accept())
	defer accepted.Close()
	_, _ = client.Close(), accepted.SetDeadline(time.Now().Add(patience))
	if _, err := io.ReadAll(accepted); err != nil {
		l.Errorf("the server gets no FIN: %v", err)
	}
}
