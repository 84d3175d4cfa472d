package natrules

import (
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// saveRuleset returns a command that loads the present ruleset, as Debian's nftables.service does.
func saveRuleset(t *testing.T) (load string) {
	saved := filepath.Join(t.TempDir(), "saved")
	shell(t, "(echo flush ruleset; nft list ruleset) >"+saved)
	return "nft -f " + saved
}

// testReload lets the sessions go on while the Keeper has not noticed a reload, and afterwards.
func (l *lab) testReload(dns *net.UDPConn) {
	inFull := testenv.Offered(testenv.Full)
	if l.ipv6 && !inFull {
		return
	}

	var sessions []func()
	for service, server := range map[string]string{"@9.100:80": "@9.21:8080", "@9.100:7200": "@9.21:7200"} {
		near, far := l.connect("client", service, "server", server)
		sessions = append(sessions, func() { l.download(near, far); l.download(far, near) })
	}
	for service, server := range map[string]*net.UDPConn{"@9.100:53": dns, "@9.100:7200": l.listen("server", "@9.21:7200")} {
		client := must(l.dial("client", "udp", "", service))
		source := l.exchange(client, server)
		sessions = append(sessions, func() {
			if now := l.exchange(client, server); now != source {
				l.Errorf("the flow to %s has changed its source from %s to %s", service, source, now)
			}
		})
	}
	useAll := func() {
		for _, use := range sessions {
			use()
		}
	}

	if inFull {
		shell(l.T, saveRuleset(l.T))
		useAll()
	}
	l.sh("nft flush ruleset")
	useAll()
	l.openWithoutRules()
	useAll()
}

var counted = regexp.MustCompile(`counter packets [1-9]`)

// openWithoutRules opens connections that must be neither refused nor left untranslated. It restores the rules.
func (l *lab) openWithoutRules() {
	servers := map[string]string{"@9.100:80": "@9.21:8080", "@9.100:7201": "@9.21:7201"}
	var listeners []*net.TCPListener
	results := make(chan error, len(servers))
	for service, server := range servers {
		listeners = append(listeners, must(inHost(l, "server", func() (*net.TCPListener, error) {
			return net.ListenTCP("tcp", net.TCPAddrFromAddrPort(l.at(server)))
		})))
		go func() {
			_, err := l.dial("client", "tcp", "", service)
			results <- err
		}()
	}

	for end := time.Now().Add(patience); len(counted.FindAllString(l.sh("nft list ruleset"), -1)) < len(servers); {
		if time.Now().After(end) {
			l.Fatalf("the anchor has not stopped each SYN: %s", l.sh("nft list ruleset"))
		}
	}
	l.keeper.Check()

	for range servers {
		if err := <-results; err != nil {
			l.Fatalf("a connection that began without the rules: %v", err)
		}
	}
	for _, listener := range listeners {
		far := must(listener.Accept())
		l.sees("a connection that began without the rules", peer(far), "@9.100")
		_, _ = far.Close(), listener.Close()
	}
}

// A ruleset that was saved beside the agent loads there and after a boot, and leaves no copy of the anchor.
func TestKernelSavedRuleset(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Isolate(t)
	k := newKeeper(t, t.TempDir(), defaultSysctls())
	expect := func(when string, rules, anchors int) {
		t.Helper()
		all := shell(t, "nft list ruleset")
		if strings.Count(all, TableName) != rules || strings.Count(all, anchorName) != anchors || strings.Count(all, "flags owner") != anchors {
			t.Errorf("%s: want %d tables of rules and %d anchors: %s", when, rules, anchors, shell(t, "nft list tables"))
		}
	}

	k.apply(t, tableOf(examples[0], examples[8]))
	load := saveRuleset(t)
	shell(t, load)
	expect("beside the agent", 2, 2)

	k.Close()
	expect("after a stop", 2, 0)
	shell(t, "nft flush ruleset; "+load)
	expect("after a boot", 2, 0)

	shell(t, "nft flush ruleset")
	k = newKeeper(t, t.TempDir(), defaultSysctls())
	if k.apply(t, tableOf(examples[5])); k.stopWatch != nil {
		t.Error("each transaction wakes a Keeper that needs no rules")
	}

	// The saved rules would translate a service that needs none. The next round finds them, and later copies go at once.
	shell(t, load)
	k.apply(t, tableOf(examples[5]))
	expect("without snat", 0, 0)
	<-k.Due() // for its own transaction
	k.Check()

	shell(t, load)
	for shell(t, "nft list tables") != "" {
		select {
		case <-k.Due():
			k.Check()
		case <-time.After(patience):
			t.Fatal("the saved rules stay")
		}
	}
}

// Saved rules lack the newer servers, and must not cost their connections the conntrack entries.
func TestKernelDistrustsSavedRules(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Isolate(t)
	k := newKeeper(t, t.TempDir(), defaultSysctls())
	k.apply(t, tableOf(examples[0]))
	shell(t, saveRuleset(t)+"; nft 'add element ip ipvs-ha-nat stale { tcp . 10.9.0.2 . 5000 . 10.9.0.100 . 80 }'")

	if err := k.rules.forgetStale(); err != nil || len(must(k.rules.keys(family4.stale))) != 1 {
		t.Errorf("the Keeper has believed the saved rules: %v", err)
	}
}

func TestKernelReportsMissingAnchor(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Isolate(t)
	other, k := newKeeper(t, t.TempDir(), defaultSysctls()), newKeeper(t, t.TempDir(), defaultSysctls())
	other.apply(t, tableOf(examples[3]))

	k.Extend(tableOf(examples[3]), timeouts)
	if refused, _, warnings := k.Faults(); len(refused) > 0 || len(warnings) != 1 {
		t.Errorf("beside another anchor: %v and %v", refused, warnings)
	}

	other.Close()
	if k.Check(); len(k.allFaults()) > 0 || !strings.Contains(shell(t, "nft list tables"), anchorName) {
		t.Errorf("afterwards: %v", k.allFaults())
	}
}
